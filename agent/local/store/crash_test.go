package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/model"
)

// platter is a disk in memory that fails on request.
type platter struct {
	now, synced map[string]map[string][]byte // folder → id → object; synced has the versions that survive a power failure
	left        int                          // number of writes until it fails; negative: never
	lasting     bool                         // it keeps failing after that, as when the node ends
	dead        bool                         // it has failed
	half        bool                         // the failing write still has its effect
}

var errDisk = errors.New("the disk fails")

func newPlatter() *platter {
	return &platter{now: map[string]map[string][]byte{}, synced: map[string]map[string][]byte{}, left: -1}
}

func (p *platter) load(folder string) (map[string][][]byte, error) {
	out := map[string][][]byte{}
	for id, b := range p.now[folder] {
		out[id] = [][]byte{b}
	}
	return out, nil
}

func (p *platter) write(folder string, sync bool, change func(map[string][]byte)) error {
	if p.dead {
		return errDisk
	}
	fails := p.left == 0
	p.left--
	p.dead = fails && p.lasting
	if fails && !p.half {
		return errDisk
	}
	for _, m := range []map[string]map[string][]byte{p.now, p.synced}[:map[bool]int{false: 1, true: 2}[sync]] {
		if m[folder] == nil {
			m[folder] = map[string][]byte{}
		}
		change(m[folder])
	}
	if fails {
		return errDisk
	}
	return nil
}

func (p *platter) replace(folder, id string, b []byte, sync bool) error {
	return p.write(folder, sync, func(m map[string][]byte) { m[id] = b })
}

func (p *platter) remove(folder, id string, sync bool) error {
	return p.write(folder, sync, func(m map[string][]byte) { delete(m, id) })
}

func (p *platter) setAside(folder, id string) (string, error) {
	return "", fmt.Errorf("%s of %s is damaged", id, folder)
}

// powerCut reverts a random selection of the objects that were not synced.
func (p *platter) powerCut(t *rapid.T) {
	for _, folder := range []string{networks, sandboxes} {
		ids := map[string]bool{}
		for id := range p.now[folder] {
			ids[id] = true
		}
		for id := range p.synced[folder] {
			ids[id] = true
		}
		for id := range ids {
			was, had := p.synced[folder][id]
			if string(was) == string(p.now[folder][id]) || rapid.Bool().Draw(t, "written") {
				continue
			}
			delete(p.now[folder], id)
			if had {
				p.now[folder][id] = was
			}
		}
		p.synced[folder] = maps.Clone(p.now[folder])
	}
}

// TestDiskFailures applies random operations on a disk that fails once or permanently, at any write of an operation.
// After a temporary failure, the disk has the state of the store. After the end of the daemon or a power failure,
// each object has its state from before or after the operation, confirmed operations are on disk, and all objects can
// still be removed.
func TestDiskFailures(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		env := local.Env{Now: time.Unix(1, 0).UTC()}
		p, log, ids := newPlatter(), slog.New(slog.DiscardHandler), 0
		s, err := open(p, env, log)
		if err != nil {
			t.Fatal(err)
		}
		for range rapid.IntRange(1, 25).Draw(t, "steps") {
			env.Now = env.Now.Add(time.Second)
			end := rapid.SampledFrom([]string{"", "", "", "daemon", "power"}).Draw(t, "end")
			p.left, p.half, p.lasting = rapid.IntRange(-1, 2).Draw(t, "fails"), rapid.Bool().Draw(t, "half"), end != ""
			ids++
			step := draw(t, ids, env)
			before := s.Read()
			asked := before
			_, err := s.Step(func(st local.State) (local.State, error) {
				next, err := step(st)
				if err == nil {
					asked = next
				}
				return next, err
			})
			told := s.Read()
			failed := errors.Is(err, errDisk)
			if failed && !same(told, before) {
				t.Fatal("a step that was not taken has changed something")
			}
			p.left, p.dead = -1, false
			switch end {
			case "":
				if failed { // otherwise the next operation updates the disk
					if _, err := s.Step(func(st local.State) (local.State, error) { return st, nil }); err != nil {
						t.Fatal(err)
					}
				}
				if again, err := open(p, env, log); err != nil || !same(again.Read(), told) {
					t.Fatalf("%v: the disk says %+v, the store %+v", err, again.Read(), told)
				}
				continue
			case "power":
				p.powerCut(t)
			}
			if s, err = open(p, env, log); err != nil {
				t.Fatal(err)
			}
			is := s.Read()
			switch {
			case end == "daemon":
				between(t, before, asked, is)
			case !failed:
				promised(t, told, is)
			}
			whole(t, is)
		}
		p.left = -1
		empty(t, s)
		if len(p.now[sandboxes]) != 0 || len(p.now[networks]) != 3 {
			t.Fatalf("left on the disk: %d sandboxes, %d networks", len(p.now[sandboxes]), len(p.now[networks]))
		}
	})
}

func same(a, b local.State) bool {
	return equal(a.Networks, b.Networks) && equal(a.Sandboxes, b.Sandboxes)
}

// equal compares the encoded values.
func equal(a, b any) bool {
	x, err := json.Marshal(a)
	y, err2 := json.Marshal(b)
	return err == nil && err2 == nil && bytes.Equal(x, y)
}

// draw returns a random operation.
func draw(t *rapid.T, id int, env local.Env) func(local.State) (local.State, error) {
	box, net := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "box"), rapid.SampledFrom([]string{"x", "y", "bridge"}).Draw(t, "net")
	only := func(s local.State, _ local.Sandbox, err error) (local.State, error) { return s, err }
	return map[string]func(local.State) (local.State, error){
		"network": func(s local.State) (local.State, error) {
			s, _, err := s.CreateNetwork(model.NetworkID(fmt.Sprint("n", id)), model.NetworkSpec{Name: net}, env)
			return s, err
		},
		"network rm": func(s local.State) (local.State, error) { return s.RemoveNetwork(net) },
		"run": func(s local.State) (local.State, error) {
			spec := model.SandboxSpec{Name: box, Networks: []model.NetworkAttachment{{Network: model.NetworkID(net)}}}
			spec.Task.Command = []string{"x"}
			s, sb, err := s.CreateSandbox(model.TaskID(fmt.Sprint("s", id)), spec, env)
			if err != nil {
				return s, err
			}
			return only(s.Start(string(sb.ID), env))
		},
		"start": func(s local.State) (local.State, error) { return only(s.Start(box, env)) },
		"stop":  func(s local.State) (local.State, error) { return only(s.Stop(box, "", -1)) },
		"connect": func(s local.State) (local.State, error) {
			return only(s.Connect(box, model.NetworkAttachment{Network: model.NetworkID(net)}, env))
		},
		"disconnect": func(s local.State) (local.State, error) { return only(s.Disconnect(box, net, env)) },
		"report": func(s local.State) (local.State, error) {
			sb, err := s.Sandbox(box)
			if err != nil {
				return s, err
			}
			st := rapid.SampledFrom([]model.TaskState{model.TaskRunning, model.TaskComplete}).Draw(t, "state")
			return s.Report(sb.ID, sb.Run, model.TaskStatus{State: st}, env.Now), nil
		},
		"rm":   func(s local.State) (local.State, error) { return only(s.RemoveSandbox(box, true)) },
		"gone": func(s local.State) (local.State, error) { sb, err := s.Sandbox(box); return s.Gone(sb.ID), err },
	}[rapid.SampledFrom([]string{"network", "network rm", "run", "run", "start", "stop", "connect", "disconnect", "report", "rm", "gone"}).Draw(t, "step")]
}

// between checks that each object has its state from before or after an operation.
func between(t *rapid.T, before, after, is local.State) {
	for _, s := range []local.State{before, after, is} {
		for id := range s.Sandboxes {
			if is := is.Sandboxes[id]; !equal(is, before.Sandboxes[id]) && !equal(is, after.Sandboxes[id]) {
				t.Fatalf("sandbox %s is %+v", id, is)
			}
		}
		for id := range s.Networks {
			if is := is.Networks[id]; !equal(is, before.Networks[id]) && !equal(is, after.Networks[id]) {
				t.Fatalf("network %s is %+v", id, is)
			}
		}
	}
}

// promised checks that confirmed changes survive a power failure, except for the status of processes and pending
// removals.
func promised(t *rapid.T, told, is local.State) {
	for id, n := range told.Networks {
		if !equal(is.Networks[id].Network, n.Network) {
			t.Fatalf("network %s was %+v, is %+v", id, n, is.Networks[id])
		}
	}
	if len(told.Networks) != len(is.Networks) {
		t.Fatal("a removed network is back")
	}
	for id, sb := range told.Sandboxes {
		now := is.Sandboxes[id]
		if !equal(now.Spec, sb.Spec) || !equal(now.Endpoints, sb.Endpoints) || now.Wanted != sb.Wanted || now.Removing != sb.Removing {
			t.Fatalf("sandbox %s was %+v, is %+v", id, sb, now)
		}
	}
	for id, sb := range is.Sandboxes {
		if _, there := told.Sandboxes[id]; !there && !sb.Removing {
			t.Fatalf("sandbox %s is back", id)
		}
	}
}

// whole checks that all references are valid and that no address is allocated twice.
func whole(t *rapid.T, s local.State) {
	held := map[string]model.TaskID{}
	for id, sb := range s.Sandboxes {
		if len(sb.Endpoints) != len(sb.Spec.Networks) {
			t.Fatalf("%d endpoints on %d networks", len(sb.Endpoints), len(sb.Spec.Networks))
		}
		for _, ep := range sb.Endpoints {
			at := fmt.Sprint(ep.Network, ep.Addrs)
			if other, taken := held[at]; taken && !sb.Removing && !s.Sandboxes[other].Removing {
				t.Fatalf("%s is held by %s and %s", at, other, id)
			}
			held[at] = id
			if _, there := s.Networks[ep.Network]; !there && !sb.Removing {
				t.Fatalf("sandbox %s is on network %s, which is gone", id, ep.Network)
			}
		}
	}
}

// empty removes all objects that the test has created.
func empty(t *rapid.T, s *Store) {
	_, err := s.Step(func(st local.State) (local.State, error) {
		for id := range st.Sandboxes {
			next, _, err := st.RemoveSandbox(string(id), true)
			if err != nil {
				return st, err
			}
			st = next.Gone(id)
		}
		for id := range st.Networks {
			if local.IsPredefined(id) {
				continue
			}
			next, err := st.RemoveNetwork(string(id))
			if err != nil {
				return st, err
			}
			st = next
		}
		return st, nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
