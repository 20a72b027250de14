package manager

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/manager/planner"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// TestHistories changes the members of a cluster at random: nodes are promoted, demoted and removed, return, move and
// lose their data. Once all managers but one are lost, or all of them, and a copy is restored. It also lets clients create, update, remove and read services concurrently through three or five managers.
// Meanwhile managers are killed and paused, lose power, are disconnected and have slow disks. The answers must be
// linearizable: they must match some order in which a single copy of the state handles one request after the other.
// porcupine searches for such an order. The same seed gives the same history:
//
//	go test ./manager -run TestHistories -first 1234 -seeds 1
func TestHistories(t *testing.T) {
	testenv.Heavy(t)
	count := 100
	if testenv.Quick() {
		count = 20
	}
	run := seeds.Take(t, count)
	answers := 0
	for _, seed := range run {
		h := newHistory(t, seed)
		if t.Failed() {
			t.Fatalf("seed %d:\n%s", seed, strings.Join(h.trace, "\n"))
		}
		answers += len(h.ops)
		if wrong := h.wrong(); wrong != "" {
			t.Fatalf("seed %d: no order of these requests explains their answers:\n%s\nall that happened:\n%s", seed, wrong, strings.Join(h.trace, "\n"))
		}
	}
	if answers < 30*len(run) {
		t.Errorf("only %d requests were answered: the test tests nothing", answers)
	}
}

// TestSameSeedSameHistory shows that a history depends only on its seed.
func TestSameSeedSameHistory(t *testing.T) {
	one, again, other := newHistory(t, 7), newHistory(t, 7), newHistory(t, 8)
	for i := range min(len(one.trace), len(again.trace)) {
		if one.trace[i] != again.trace[i] {
			t.Fatalf("seed 7 gave two histories, which differ from here on:\n%s\n%s", one.trace[i], again.trace[i])
		}
	}
	if len(one.trace) != len(again.trace) || slices.Equal(one.trace, other.trace) {
		t.Errorf("the histories of seeds 7, 7 and 8 have %d, %d and %d lines", len(one.trace), len(again.trace), len(other.trace))
	}
}

// operation is a request about one service in the model.
type operation struct {
	verb string // create, update, remove, read; "" if not part of the history
	name string
	// value is the value that a write stores. It is different for each write.
	value string
	// last is the value that an update must replace; "" for any.
	last  string
	begun int64
}

// answer is the answer to a client. If unknown is set, the request may have had an effect or may still have one.
type answer struct {
	code    codes.Code
	text    string
	value   string // of a read
	unknown bool
}

// history consists of clients that send requests to hosts with faults.
type history struct {
	*hosts
	ops      []porcupine.Operation
	now      int64 // counts the starts and ends of requests
	writes   int
	versions map[string]seen // by service: the result of the last read
}

type seen struct {
	value  string
	number uint64
}

// These constants limit the number of concurrent requests, in total and for each manager. Clients then try another
// manager.
const (
	clients = 8
	through = 4
)

// None of the names can be a prefix of an id.
var names = []string{"web-1", "web-2", "web-3"}

func newHistory(t *testing.T, seed uint64) *history {
	h := &history{versions: map[string]seen{}}
	cryptotest.SetGlobalRandom(t, seed)
	synctest.Test(t, func(t *testing.T) {
		defer func() {
			if t.Failed() {
				t.Log("seed", seed)
			}
		}()
		h.hosts = newHosts(t, rand.New(rand.NewPCG(seed, 11)), 3+2*int(seed%2), 2)
		h.onEnded = h.ended
		for _, disaster := range []func(){h.quiet, []func(){h.loseOthers, h.loseAll}[h.rand.IntN(2)], h.quiet} {
			for range 500 {
				h.happen()
				for range 5 + h.rand.IntN(30) {
					h.progress()
				}
			}
			disaster()
		}
		h.finish()
	})
	return h
}

func (h *history) some() *host { return h.list[h.rand.IntN(len(h.list))] }

// progress does a random part of the pending work.
func (h *history) progress() {
	switch k := h.rand.IntN(10); {
	case k < 5 && len(h.net) > 0:
		at := slices.IndexFunc(h.net, func(p parcel) bool { return !p.waits() })
		if at < 0 || h.rand.IntN(10) == 0 {
			at = h.rand.IntN(len(h.net))
		}
		if h.rand.IntN(50) == 0 {
			h.lose(h.net[at])
			h.net = slices.Delete(h.net, at, at+1)
			return
		}
		h.deliver(at)
	case k < 6 && len(h.calls) > 0:
		h.answer(h.calls[h.rand.IntN(len(h.calls))])
	default:
		one, kind := h.some(), raftnode.Work(h.rand.IntN(int(raftnode.Rounds)))
		if disk := kind == raftnode.WorkLog || kind == raftnode.WorkSnapshot; disk && one.slow && h.rand.IntN(50) > 0 {
			return
		}
		h.round(one, kind)
	}
}

// happen advances the time, starts a request, or causes or repairs a fault.
func (h *history) happen() {
	h.work(h.some())
	switch k := h.rand.IntN(100); {
	case k < 30:
		h.pass()
	case k < 85:
		h.request(h.some())
	case k < 91:
		h.plan()
	case k < 95:
		h.mend(h.some())
	case k < 97:
		h.change(h.some())
	default:
		one := h.some()
		for _, leader := range h.list {
			if leader.manager != nil && leader.manager.Raft().IsLeader && h.rand.IntN(2) == 0 {
				one = leader
			}
		}
		h.fault(one)
	}
}

func (h *history) fault(one *host) {
	k := h.rand.IntN(12)
	if !one.up && k < 7 || one.manager == nil && k == 2 {
		return
	}
	switch k {
	case 0:
		h.note("kill %d", one.id)
		h.kill(one)
	case 1:
		h.note("%d loses its power", one.id)
		h.powerOff(one)
	case 2:
		h.note("%d will lose its power in the middle of a write", one.id)
		one.disk.CrashAt(one.disk.Ops() + 1 + h.rand.IntN(8))
	case 3, 4:
		h.note("pause %d", one.id)
		one.paused = true
	case 5, 6:
		h.note("the disk of %d is slow", one.id)
		one.slow = true
	case 7, 8:
		h.note("cut off %d", one.id)
		h.cut = func(a, b *host) bool { return (a == one) != (b == one) }
	case 9:
		h.note("nothing reaches %d", one.id)
		h.cut = func(_, b *host) bool { return b == one }
	case 10:
		h.note("nobody hears %d", one.id)
		h.cut = func(a, _ *host) bool { return a == one }
	case 11:
		h.note("the lights go out")
		for _, one := range h.list {
			h.powerOff(one)
		}
		for _, one := range h.list[h.rand.IntN(2):] {
			h.boot(one, nil)
		}
	}
}

// mend repairs all faults of a host or, if it has none, the network.
func (h *history) mend(one *host) {
	switch {
	case !one.up:
		h.note("start %d", one.id)
		h.boot(one, nil)
	case one.paused || one.slow:
		h.note("%d goes on, its disk is fast", one.id)
		one.paused, one.slow = false, false
	default:
		h.note("heal")
		h.cut = connected
	}
}

// request sends a request to a manager, unless too many are pending.
func (h *history) request(at *host) {
	op := operation{verb: []string{"create", "update", "update", "remove", "read", "read", "read"}[h.rand.IntN(7)], name: names[h.rand.IntN(len(names))]}
	replace := h.rand.IntN(2) == 0
	busy, all := 0, 0
	for _, c := range h.calls {
		if c.op.verb == "" {
			continue
		}
		all++
		if c.manager == at.manager {
			busy++
		}
	}
	if at.manager == nil || at.manager.epoch() != h.epoch || all >= clients || busy >= through || at.paused && h.rand.IntN(10) > 0 {
		return
	}
	h.ask(at, op, replace)
}

func (h *history) ask(at *host, op operation, replace bool) {
	var number uint64
	if op.verb == "create" || op.verb == "update" {
		h.writes++
		op.value = fmt.Sprint(h.writes)
	}
	if v, ok := h.versions[op.name]; ok && op.verb == "update" && replace {
		op.last, number = v.value, v.number
	}
	h.now++
	op.begun = h.now
	spec := wire.ServiceSpecToProto(model.ServiceSpec{
		Name: op.name, Labels: map[string]string{"value": op.value}, Task: model.TaskSpec{Command: []string{"true"}},
	})
	control, ref := at.control, &pb.ObjectRef{Ref: op.name}
	h.call(at, op, func(ctx context.Context, c *call) (err error) {
		switch op.verb {
		case "create":
			_, err = control.CreateService(ctx, &pb.CreateServiceRequest{Spec: spec})
		case "update":
			_, err = control.UpdateService(ctx, &pb.UpdateServiceRequest{Ref: op.name, Spec: spec, Version: number})
		case "remove":
			_, err = control.RemoveService(ctx, ref)
		case "read":
			c.service, err = control.GetService(ctx, ref)
		}
		return err
	})
}

// plan runs the planners on the leader, which then deletes removed services.
func (h *history) plan() {
	for _, one := range h.list {
		if one.manager == nil || one.paused || !one.manager.Raft().IsLeader || one.manager.epoch() != h.epoch || len(h.calls) > 2*clients {
			continue
		}
		m := one.manager
		cmds := planner.Run(m.View(), time.Now(), time.Time{}).Commands
		if len(cmds) > 0 {
			h.call(one, operation{}, func(ctx context.Context, _ *call) error {
				_, err := gate{m}.Propose(ctx, "planner", cmds...)
				return err
			})
		}
	}
}

// ended adds the answer to a request to the history.
func (h *history) ended(c *call) {
	if c.op.verb == "" {
		return
	}
	h.now++
	op := porcupine.Operation{Input: c.op, Call: c.op.begun, Return: h.now}
	out := answer{code: status.Code(c.err), text: status.Convert(c.err).Message()}
	switch out.code {
	case codes.OK:
		if c.op.verb == "read" {
			out.value = valueOf(c.service)
		}
	case codes.NotFound, codes.AlreadyExists, codes.FailedPrecondition:
	case codes.Unavailable:
		out.unknown = true
	default:
		if !c.lost {
			h.t.Errorf("%+v through %d: %v", c.op, c.host.id, c.err)
		}
	}
	out.unknown = out.unknown || c.lost
	if out.unknown {
		if c.op.verb == "read" || !c.proposed {
			return // it had no effect and returned no data
		}
		op.Return = math.MaxInt64
	}
	if c.service != nil && out.value != removing {
		h.versions[c.op.name] = seen{out.value, c.service.GetMeta().GetUpdated()}
	}
	op.Output = out
	h.ops = append(h.ops, op)
	h.note("%3d-%3d %d: %s", c.op.begun, h.now, c.host.id, describe(c.op, out))
}

func valueOf(s *pb.Service) string {
	if s.GetRemoving() {
		return removing
	}
	return s.GetSpec().GetLabels()["value"]
}

// quiet repairs all faults. Then there must be one cluster, and every member must take part in it.
func (h *history) quiet() {
	h.note("all is well")
	h.cut = connected
	for _, one := range h.list {
		one.disk.Inject(nil)
		one.paused, one.slow = false, false
		if !one.up {
			h.boot(one, nil)
		}
	}
	// A manager knows the addresses of the others only after it has replayed its log.
	isReplaying := func(one *host) bool { return one.manager.Raft().Applied < one.manager.Raft().Commit }
	h.settle(func() bool { return !slices.ContainsFunc(h.managers(), isReplaying) })
	h.nameOneManager()
	managers := len(h.managers())
	h.settle(func() bool {
		// A removal from before the faults may commit only now, and take away the last manager that the others can find.
		if len(h.managers()) < managers {
			h.nameOneManager()
		}
		managers = len(h.managers())
		return !h.demoteLost() && len(h.calls) == 0 && h.formed()
	})
}

// finish reads everything from every manager. Each must have all acknowledged changes.
func (h *history) finish() {
	for _, one := range h.list {
		if one.manager == nil {
			continue
		}
		for _, name := range names {
			h.ask(one, operation{verb: "read", name: name}, false)
			h.settle(func() bool { return !slices.ContainsFunc(h.calls, func(c *call) bool { return c.op.verb != "" }) })
		}
	}
}

// In the model, a service is absent, is being removed, or has a value.
const (
	absent   = ""
	removing = "removing"
)

var serviceModel = porcupine.NondeterministicModel{
	Init: func() []any { return []any{absent} },
	Step: func(s, in, out any) []any {
		// The managers delete a service some time after its removal was requested.
		if s == removing {
			return append(step(removing, in.(operation), out.(answer)), step(absent, in.(operation), out.(answer))...)
		}
		return step(s.(string), in.(operation), out.(answer))
	},
	Equal: func(a, b any) bool { return a == b },
}

// step returns the possible states after a request with this answer. It returns none if the answer is impossible.
func step(now string, op operation, out answer) []any {
	next, code := now, codes.OK
	switch op.verb {
	case "create":
		next = op.value
		if now != absent {
			next, code = now, codes.AlreadyExists
		}
	case "update":
		switch {
		case now == absent:
			code = codes.NotFound
		case now == removing, op.last != "" && op.last != now:
			code = codes.FailedPrecondition
		case op.last != "" && out.code == codes.FailedPrecondition:
			return []any{now} // the planners have changed it since
		default:
			next = op.value
		}
	case "remove":
		next = removing
		if now == absent {
			next, code = now, codes.NotFound
		}
	case "read":
		if now == absent {
			code = codes.NotFound
		} else if out.value != now {
			return nil
		}
	}
	if !out.unknown && out.code != code {
		return nil
	}
	return []any{next}
}

// wrong returns the requests for a service if no order explains their answers.
func (h *history) wrong() string {
	for _, name := range names {
		ops := slices.DeleteFunc(slices.Clone(h.ops), func(o porcupine.Operation) bool { return o.Input.(operation).name != name })
		if porcupine.CheckOperations(serviceModel.ToModel(), ops) {
			continue
		}
		var lines []string
		for _, o := range ops {
			lines = append(lines, fmt.Sprintf("%4d-%-4d %s", o.Call, o.Return, describe(o.Input.(operation), o.Output.(answer))))
		}
		return strings.Join(lines, "\n")
	}
	return ""
}

func describe(op operation, out answer) string {
	s := fmt.Sprintf("%s %s %s", op.verb, op.name, op.value)
	if op.last != "" {
		s += " in place of " + op.last
	}
	if out.unknown {
		return s + ": no answer"
	}
	return fmt.Sprintf("%s: %s%s", s, out.text, out.value)
}
