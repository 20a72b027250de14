package simulation

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Result is the outcome of a run.
type Result struct {
	Script   Script // the steps up to the first failure
	Failures []string
	Trace    []string
	Counts   Counts
}

// generate draws a script from a seed while it runs it.
func generate(t *testing.T, seed uint64) Result {
	names, pace := drawActions(rand.New(rand.NewPCG(seed, 1)))
	script := Script{Seed: seed}
	for i, name := range slices.Insert(names, 0, clusterAction) {
		script.Steps = append(script.Steps, Step{Number: i, Action: name})
	}
	d := &driver{pace: pace, chooser: chooser{draw: rand.New(rand.NewPCG(seed, 2))}}
	return d.drive(t, script)
}

// replay runs a script.
func replay(t *testing.T, script Script) Result { return new(driver).drive(t, script) }

// driver takes a world through the steps of a script.
type driver struct {
	*World
	chooser
	pace time.Duration
	// focus is a node for the next step, which then follows at once. It is only a hint for draws.
	focus *node

	// Some of the services have these.
	hasSidecars, hasDevices, hasLAN bool

	backup    *state.State
	addresses int // chosen on the LAN so far
}

const clusterAction = "cluster"

func (d *driver) drive(t *testing.T, script Script) (r Result) {
	r.Script.Seed = script.Seed
	begin := func(step Step) {
		d.given, d.asked, d.taken = step.Args, map[string]int{}, Step{Number: step.Number, Action: step.Action}
	}
	begin(script.Steps[0])
	simulate(t, script.Seed, d.chooseSettings(), func(w *World) {
		d.World = w
		r.Script.Steps = []Step{d.taken}
		d.formCluster()
		for _, step := range script.Steps[1:] {
			begin(step)
			d.take(step, &r.Script)
		}
		d.draw, d.given = rand.New(rand.NewPCG(script.Seed, 3)), nil
		d.noise.Seed(script.Seed, 0)
		d.finish()
	})
	r.Failures, r.Counts = d.failures, d.counts
	r.Trace = append(d.trace, fmt.Sprintf("the state's hash is %x", d.truth().Hash()))
	return r
}

// take runs one step, and adds it to a script with its choices.
func (d *driver) take(step Step, to *Script) {
	d.noise.Seed(to.Seed, uint64(step.Number))
	d.note("%s", step)
	line := len(d.trace) - 1
	defer func() {
		d.trace[line] = strings.TrimSuffix(d.trace[line], step.String()) + d.taken.String()
		to.Steps = append(to.Steps, d.taken)
	}()
	actionNamed(step.Action).do(d)
	pace := d.pace
	if d.focus != nil {
		pace = 0
	}
	d.runUntil(d.duration("pause", 0, pace), func() bool { return len(d.failures) > 0 })
	if len(d.failures) > 0 {
		panic(aborted{})
	}
}

func (d *driver) chooseSettings() settings {
	s := defaultSettings()
	s.managerCount = pick(d, "managers", 3, 3, 3, 3, 1, 5)
	s.workerCount = max(1, pick(d, "nodes", 5, 5, 4, 6)-s.managerCount)
	s.latency = pick(d, "latency", 2*time.Millisecond, 30*time.Millisecond)
	s.loss = pick(d, "loss", 0, 0, 0.05, 0.15)
	s.skew = pick(d, "skew", 0, 0, time.Hour)
	s.snapshotEvery = pick[uint64](d, "snapshots", 10000, 200)
	if d.flag("old-level", 8) {
		s.level = version.MinLevel
	}
	if d.flag("small-subnets", 4) { // of five addresses, so that networks grow
		s.spec.AddrPools = []model.AddrPool{{Base: netip.MustParsePrefix("10.0.0.0/16"), Size: 29}}
	}
	d.hasSidecars, d.hasDevices, d.hasLAN = d.flag("sidecars", 4), d.flag("devices", 3), d.flag("lan", 3)
	return s
}

func (d *driver) formCluster() {
	for _, n := range d.nodes[d.managerCount:] {
		if d.hasDevices {
			n.devices = []string{gpu}
		}
	}
	d.form()
	d.createNetwork(model.NetworkSpec{Name: "app", Attachable: true})
	d.createNetwork(model.NetworkSpec{Name: "back"})
	if d.hasLAN {
		d.awaitSessions()
		d.createNetwork(lanSpec())
	}
	d.backup = d.truth()
}

func (w *World) createNetwork(spec model.NetworkSpec) *pb.Network {
	n, err := w.api.CreateNetwork(w.ctx, &pb.CreateNetworkRequest{Spec: wire.NetworkSpecToProto(spec)})
	if err != nil {
		w.abort("network %s is refused: %v", spec.Name, err)
	}
	return n
}

// settleFirst lets the first services start, and backs them up.
func (d *driver) settleFirst() {
	d.run(5 * time.Second)
	d.backup = d.truth()
}

// pickNode chooses a node.
func (d *driver) pickNode() *node { return d.pickOf(d.nodes) }

func (d *driver) pickOf(nodes []*node) *node {
	focus := d.focus
	d.focus = nil
	if slices.Contains(nodes, focus) {
		nodes = append(slices.Clone(nodes), slices.Repeat([]*node{focus}, 2*len(nodes))...)
	}
	return pick(d, "node", nodes...)
}

// pickManager chooses a manager, and often the leader. Without any, it chooses another node.
func (d *driver) pickManager() *node {
	if leader := d.leader(); d.flag("leader", 2) && leader != nil {
		return leader
	}
	if managers := d.withRole(model.RoleManager); len(managers) > 0 {
		return d.pickOf(managers)
	}
	return d.pickNode()
}

// withRole returns the nodes to which the users have given a role.
func (w *World) withRole(role model.Role) []*node {
	return filter(w.nodes, func(n *node) bool { return n.inState().Spec.Role == role })
}

const envTopic = "TOPIC="

func topicOf(t model.TaskSpec) topic {
	for _, v := range t.Env {
		if name, ok := strings.CutPrefix(v, envTopic); ok && t.RunOf == nil {
			return topic(name)
		}
	}
	return ""
}

// newSpec returns the spec of a service whose updates are quick.
func newSpec(name string, t topic) model.ServiceSpec {
	spec := model.DefaultServiceSpec()
	spec.Name = name
	spec.Update.Monitor, spec.Update.FailureAction = time.Second, model.FailureContinue
	spec.Rollback = spec.Update
	spec.Task.Container, spec.Task.Env = &model.Container{Image: "x"}, []string{envTopic + string(t)}
	spec.Task.StopGracePeriod, spec.Task.Restart.Delay = 5*time.Second, 0
	return spec
}

// services returns the services of a topic, by name, without those that are being removed.
func (w *World) services(t topic) []model.Service {
	isOfTopic := func(v model.Service) bool { return topicOf(v.Spec.Task) == t && !v.Removing }
	all := filter(slices.Collect(w.truth().Services()), isOfTopic)
	slices.SortFunc(all, func(a, b model.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	return all
}

// pickService chooses a service of a topic, if there is one.
func (d *driver) pickService(t topic) (model.Service, bool) {
	all := d.services(t)
	if len(all) == 0 {
		return model.Service{}, false
	}
	return pickBy(d, "service", all, func(v model.Service) string { return v.Spec.Name }), true
}

// newName returns a name that no other step has.
func (d *driver) newName(prefix string) string { return fmt.Sprint(prefix, d.taken.Number) }
