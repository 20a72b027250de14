package dispatcher

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/planner"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// TestFeedsAgreeWithAssignments shows that after any commands, a feed's delta is exactly the difference between two
// sets that were computed from nothing. Feeds share deltas, skip rounds, and meet states that came from a snapshot.
func TestFeedsAgreeWithAssignments(t *testing.T) {
	testenv.Heavy(t)
	seen := map[string]bool{}
	count := 150
	if testenv.Quick() {
		count = 25
	}
	for _, seed := range seeds.Take(t, count) {
		h := history{world: newWorld(t, nodeNames...), rnd: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1000, 0)}
		var steps Steps
		feeds := []Feed{{}} // that of the gossip tables
		for _, name := range nodeNames {
			feeds = append(feeds, Feed{Node: id[model.NodeID](name), Steps: &steps})
		}
		sets := make([]model.AssignmentSet, len(feeds))
		for i := range feeds {
			sets[i] = feeds[i].Complete(h.s)
		}
		for round := range 150 {
			h.next()
			for i := range feeds {
				if h.chance(3) {
					continue
				}
				set := Assignments(h.s, feeds[i].Node)
				want, wantChanged := wire.DeltaOf(sets[i], set)
				got, changed := feeds[i].Delta(h.s)
				if changed != wantChanged || !reflect.DeepEqual(got, want) {
					t.Fatalf("seed %d, round %d, feed %d:\ngot  %t %+v\nwant %t %+v", seed, round, i,
						changed, got, wantChanged, want)
				}
				if changed {
					sets[i] = set
				}
				noteCases(seen, h.s, set, want)
			}
		}
	}
	for what, ok := range seen {
		if !ok {
			t.Errorf("no history had %s", what)
		}
	}
}

// noteCases records the rare cases that the histories must reach.
func noteCases(seen map[string]bool, s *state.State, set model.AssignmentSet, d wire.Delta) {
	note := func(what string, ok bool) { seen[what] = seen[what] || ok }
	_, mesh := s.IngressNetwork()
	note("a node that leaves a set", len(d.RemovedNodes) > 0)
	note("a network that leaves a set with the mesh", mesh && len(d.RemovedNetworks) > 0)
	note("a moved floating address", len(set.Cluster.Floating) > 0 && set.Cluster.Floating[0].Move.Number > 0)
	note("a secret that leaves a set", len(d.RemovedSecrets) > 0)
	var hidden, encrypted, labels, member bool
	for _, id := range d.RemovedEndpoints {
		e, ok := s.Endpoint(id)
		hidden = hidden || ok && hasOutdatedPolicy(s, e)
	}
	for _, n := range set.Networks {
		encrypted = encrypted || n.Encrypted
	}
	for _, t := range d.Set.Tasks {
		labels, member = labels || t.ServiceLabels != nil, member || t.Member != ""
	}
	note("a hidden endpoint", hidden)
	note("an encrypted network", encrypted)
	note("a secret's template", labels)
	note("a sandbox in an external service", member)
}

var nodeNames = []string{"n1", "n2", "n3", "n4"}

// history applies random commands, of which many are rejected, and the plans that follow from them.
type history struct {
	*world
	rnd *rand.Rand
	now time.Time
	ids int
}

func (h *history) chance(in int) bool { return h.rnd.IntN(in) == 0 }

func pick[T any](h *history, from ...T) (v T) {
	if len(from) > 0 {
		v = from[h.rnd.IntN(len(from))]
	}
	return v
}

func (h *history) newID() string {
	h.ids++
	return model.DeriveID(fmt.Sprint(h.ids))
}

func (h *history) try(cmds ...state.Command) {
	for _, c := range cmds {
		h.s, _, _ = state.Apply(h.s, c, state.Meta{At: h.now})
	}
}

func (h *history) next() {
	h.now = h.now.Add(time.Duration(h.rnd.IntN(1500)) * time.Millisecond)
	service := h.changeService
	if h.chance(8) {
		h.try(h.changeFloating())
	}
	h.try(pick(h, h.changeNode, h.changeNode, h.changeNetwork, service, service, h.changeTask, h.changeTask, h.other)())
	if !h.chance(4) {
		h.try(planner.Plan(h.s, h.now)...)
	}
	if h.chance(50) {
		var b bytes.Buffer
		if _, err := h.s.Snapshot().WriteTo(&b); err != nil {
			h.t.Fatal(err)
		}
		s, err := state.Restore(&b)
		if err != nil {
			h.t.Fatal(err)
		}
		h.s = s
	}
}

func (h *history) changeNode() state.Command {
	name := pick(h, nodeNames...)
	n, ok := h.s.Node(id[model.NodeID](name))
	d := model.NodeDescription{
		Hostname: name + pick(h, "", "", "x"), APIAddr: name + pick(h, ":1", ":2"), FeatureLevel: version.FeatureLevel,
	}
	if !h.chance(5) {
		d.WireGuardPubKey = bytes.Repeat([]byte(name), 16)
	}
	switch {
	case !ok:
		return state.CreateNode{Node: model.Node{ID: id[model.NodeID](name)}}
	case h.chance(30):
		return state.RemoveNode{ID: n.ID, Force: true}
	}
	open := state.OpenSession{Node: n.ID, Manager: n.ID, Description: d}
	return pick[state.Command](h, open, open, open, open,
		state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: n.Status.Manager},
		state.Acknowledge{Node: n.ID, Epoch: n.Epoch, Revision: h.s.Revision()},
		state.SetNodeCert{ID: n.ID, Role: n.Role, Serial: "1", RootStage: uint32(h.rnd.IntN(2))},
		state.UpdateNode{ID: n.ID, Spec: model.NodeSpec{Labels: map[string]string{"zone": pick(h, "a", "b")}}})
}

func (h *history) changeFloating() state.Command {
	spec := model.FloatingSpec{
		Name: "front", IPs: []netip.Addr{netip.MustParseAddr("192.0.2.100")}, Interface: pick(h, "", "eth0"),
	}
	a, r := h.s.FindFloating(spec.Name)
	if r != nil {
		return state.CreateFloating{Address: model.FloatingAddress{ID: model.FloatingID(h.newID()), Spec: spec}}
	}
	n, _ := h.s.Node(id[model.NodeID](pick(h, nodeNames...)))
	held := []model.FloatingReport{{Address: a.ID, Interface: "eth0"}}
	return pick[state.Command](h, state.UpdateFloating{ID: a.ID, Spec: spec}, state.MoveFloating{ID: a.ID},
		state.ReportFloating{Node: n.ID, Epoch: n.Epoch, Reports: held}, state.RemoveFloating{ID: a.ID})
}

func (h *history) changeNetwork() state.Command {
	name := pick(h, "app", "back", "safe", "ingress")
	if n, ok := h.s.NetworkByName(name); ok {
		if p, _ := h.s.FreeSubnet(false); pick(h, false, false, true) {
			return state.ChangeSubnets{ID: n.ID, Add: []model.IPAMConfig{{Subnet: p}}}
		}
		return state.RemoveNetwork{ID: n.ID}
	}
	return state.CreateNetwork{Network: model.Network{ID: model.NetworkID(h.newID()), Spec: model.NetworkSpec{
		Name: name, Driver: model.DriverOverlay, Ingress: name == "ingress", Attachable: name == "app",
		Internal: name == "back", Encrypted: name == "safe",
	}}}
}

func (h *history) changeService() state.Command {
	spec := model.ServiceSpec{
		Name: pick(h, "a", "b", "c", "ext"), Labels: map[string]string{"team": pick(h, "x", "y")},
		Replicas: uint32(h.rnd.IntN(5)), AllowFrom: pick(h, nil, []string{"a"}),
		AllowTo: pick(h, nil, nil, []string{"none"}),
		Ports:   pick(h, nil, []model.PortSpec{{Target: 80}}),
		Task:    model.TaskSpec{Command: []string{"x"}, Hostname: pick(h, "", "{{.Node.Hostname}}")},
	}
	for n := range h.s.Networks() {
		if !n.Spec.Ingress && h.chance(2) {
			spec.Networks = append(spec.Networks, model.NetworkAttachment{Network: n.ID})
		}
	}
	if s, ok := h.s.SecretByName(model.KindSecret, "key"); ok && h.chance(2) {
		ref := model.SecretRef{Kind: s.Kind, Name: s.Name, Version: s.Newest().ID, Env: "KEY"}
		spec.Task.Secrets = append(spec.Task.Secrets, ref)
	}
	if spec.Name == "ext" {
		spec.Mode, spec.Replicas, spec.Task, spec.AllowTo = model.External, 0, model.TaskSpec{}, nil
	}
	v, ok := h.s.ServiceByName(spec.Name)
	switch {
	case !ok:
		return state.CreateService{Service: model.Service{ID: model.ServiceID(h.newID()), Spec: spec}}
	case h.chance(6):
		return state.RemoveService{ID: v.ID}
	case h.chance(2): // its tasks stay
		spec.Task, spec.Networks = v.Spec.Task, v.Spec.Networks
	}
	return state.UpdateService{ID: v.ID, Spec: spec}
}

func (h *history) changeTask() state.Command {
	t := pick(h, slices.Collect(h.s.Tasks())...)
	st := pick(h, model.TaskRunning, model.TaskRunning, model.TaskFailed, model.TaskShutdown)
	return state.UpdateTaskStatus{Task: t.ID, Node: t.Node, Status: model.TaskStatus{State: st, At: h.now}}
}

func (h *history) other() state.Command {
	name := pick(h, nodeNames...)
	node, sandbox := id[model.NodeID](name), id[model.TaskID]("on "+name)
	attach := state.CreateAttachment{Sandbox: sandbox, Name: name, Node: node, Service: pick(h, "", "ext")}
	app, _ := h.s.NetworkByName("app")
	attach.Attachment.Network = app.ID
	content := model.SecretVersion{ID: model.SecretID(h.newID()), Data: []byte(h.newID()), Templated: h.chance(2)}
	secret := model.Secret{Kind: model.KindSecret, Name: "key", Versions: []model.SecretVersion{content}}
	if t := pick(h, slices.Collect(h.s.Tasks())...); h.chance(3) { // a task of a service is connected or disconnected
		sandbox, node, attach.Sandbox, attach.Node = t.ID, t.Node, t.ID, t.Node
	}
	return pick[state.Command](h, attach, attach, state.RemoveAttachment{Sandbox: sandbox, Node: node},
		state.PutSecret{Secret: secret}, state.RaiseLevel{Level: version.FeatureLevel},
		state.SetGossipKeys{Keys: []model.GossipKey{{ID: 1, Key: []byte(h.newID()[:16])}}})
}
