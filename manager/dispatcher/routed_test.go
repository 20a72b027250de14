package dispatcher_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/dispatcher"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// routedWorld has the real state, assignments and claimants of one routed address, and a model of the provider.
type routedWorld struct {
	*testing.T
	rand  *rand.Rand
	s     *state.State
	now   time.Time
	nodes []*claimant
	route *claimant // where the provider sends the address
	// astray is set if the route is not that of the last successful hook, or its node has lost the address by a boot.
	astray bool
	late   []*claimant // whose calls have not reached the provider yet
}

type claimant struct {
	floating.Routed
	in          floating.Input
	out         floating.Output
	cut, broken bool
	call        uint64
	callEnds    time.Time
}

func newRoutedWorld(t *testing.T, seed uint64) *routedWorld {
	w := &routedWorld{T: t, rand: rand.New(rand.NewPCG(seed, 0)), s: state.New(), now: time.Unix(1e9, 0)}
	w.must(state.CreateCluster{Cluster: routedCluster("cluster")})
	w.must(state.RaiseLevel{Level: version.FeatureLevel})
	spec := model.FloatingSpec{Name: "front", IPs: []netip.Addr{netip.MustParseAddr("192.0.2.5")}, Routed: true}
	id := model.FloatingID(model.DeriveID("front"))
	w.must(state.CreateFloating{Address: model.FloatingAddress{ID: id, Spec: spec}})
	for i := range 4 {
		n := &claimant{in: floating.Input{
			Self: model.NodeID(model.DeriveID(fmt.Sprint(i))), HasHook: true,
			Link: floating.Link{Index: 1}, Fitness: floating.Fitness{Known: true},
		}}
		w.must(state.CreateNode{Node: model.Node{ID: n.in.Self}})
		w.nodes = append(w.nodes, n)
	}
	w.run(20 * time.Second)
	w.checkServed()
	return w
}

func routedCluster(name string) model.Cluster {
	return model.Cluster{ID: model.ClusterID(model.DeriveID(name)), Spec: model.DefaultClusterSpec()}
}

func (w *routedWorld) try(cmd state.Command) *state.Rejection {
	next, r, _ := state.Apply(w.s, cmd, state.Meta{At: w.now})
	w.s = next
	return r.Err
}

func (w *routedWorld) must(cmd state.Command) {
	if r := w.try(cmd); r != nil {
		w.Fatalf("%T: %s", cmd, r.Message)
	}
}

func (w *routedWorld) front() model.FloatingAddress {
	a, _ := w.s.FindFloating("front")
	return a
}

func (w *routedWorld) open(n *claimant) {
	d := model.NodeDescription{Hostname: string(n.in.Self), FeatureLevel: version.FeatureLevel}
	w.must(state.OpenSession{Node: n.in.Self, Manager: n.in.Self, NewEpoch: true, Description: d})
}

func (w *routedWorld) run(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(500 * time.Millisecond) {
		for _, i := range w.rand.Perm(len(w.nodes)) {
			n := w.nodes[i]
			w.talk(n)
			w.runHook(n)
			n.in.Has = n.out.Want.Hold
			n.out = n.Step(w.now, n.in, nil)
		}
		if w.route != nil && !w.astray && !w.route.out.Want.Hold {
			w.Fatalf("the provider routes to a node that has released the address: %+v", w.front().Grant)
		}
	}
}

// talk exchanges a node's messages with the managers. As in a session, its report comes before its assignments.
func (w *routedWorld) talk(n *claimant) {
	node, _ := w.s.Node(n.in.Self)
	n.in.Manager = !n.cut
	switch ready := node.Status.State == model.NodeReady; {
	case n.cut && ready:
		w.must(state.CloseSession{Node: node.ID, Epoch: node.Epoch, Manager: node.ID})
	case n.cut:
		if w.now.Sub(node.Status.Since) > 4*time.Second {
			w.try(state.MarkNodeDown{Node: node.ID, Since: node.Status.Since})
		}
	case !ready:
		w.open(n)
	default:
		reports := []model.FloatingReport{{Address: n.in.Address.ID, Claim: n.out.Claim, Problem: n.out.Problem}}
		if n.out.Want.Hold && !n.out.Unrouted {
			reports[0].Interface = "eth0"
		}
		if !w.s.Reported(node.ID, reports) {
			w.must(state.ReportFloating{Node: node.ID, Epoch: node.Epoch, Reports: reports})
		}
		if w.rand.IntN(4) > 0 {
			set := dispatcher.Assignments(w.s, node.ID)
			n.in.Address = set.Cluster.Floating[0]
			n.in.Standing = floating.StandingOf(n.in.Address, node.ID, set.Nodes, nil)
			n.in.Stored = false
		}
	}
}

func (w *routedWorld) runHook(n *claimant) {
	confirmed := !n.cut && len(w.s.GrantedTo(n.in.Self)) > 0
	if aborted := n.call != n.out.Call || !confirmed; n.call != 0 && aborted {
		w.late = append(w.late, n)
		n.call = 0
	}
	switch {
	case n.out.Call == 0:
	case !confirmed:
		n.Called(w.now, n.out.Call, floating.ErrNoGrant)
	case n.call == 0:
		n.call = n.out.Call
		n.callEnds = w.now.Add(time.Duration(w.rand.IntN(4)) * time.Second)
		if n.broken && w.rand.IntN(2) == 0 {
			n.callEnds = w.now.Add(30 * time.Second)
		}
	case w.now.Before(n.callEnds):
	case n.broken:
		n.Called(w.now, n.call, errors.New("broken"))
		n.call = 0
	default:
		n.Called(w.now, n.call, nil)
		n.call = 0
		w.route = n
		w.astray = false
	}
}

// disturb changes something about one node.
func (w *routedWorld) disturb(n *claimant) {
	switch w.rand.IntN(7) {
	case 0, 1:
		n.cut = !n.cut
	case 2:
		n.broken = !n.broken
	case 3:
		n.in.Fitness.Ports = -w.rand.IntN(2)
	case 4:
		w.setAvailability(n, model.Availability(w.rand.IntN(3)))
	case 5, 6:
		n.Routed = floating.Routed{}
		n.in.Stored = true
		n.out.Call = 0
		if boots := w.rand.IntN(2) == 0; boots {
			n.out.Want = floating.Want{}
			w.astray = w.astray || w.route == n
		}
	}
}

func (w *routedWorld) setAvailability(n *claimant, a model.Availability) {
	node, _ := w.s.Node(n.in.Self)
	node.Spec.Availability = a
	w.must(state.UpdateNode{ID: node.ID, Spec: node.Spec})
}

func (w *routedWorld) anyNode() *claimant { return w.nodes[w.rand.IntN(len(w.nodes))] }

func (w *routedWorld) checkServed() {
	w.Helper()
	a := w.front()
	holder, _ := a.Holder()
	if w.route == nil || w.route.cut || holder.Node != w.route.in.Self || !w.route.in.MayKeep {
		w.Fatalf("the provider does not route to a proper holder: %+v %+v", a.Grant, a.Reports)
	}
	for _, n := range w.nodes {
		if !n.cut && n.out.Want.Hold != (n == w.route) {
			w.Fatalf("the link of %s is wrong: %+v", n.in.Self, a.Grant)
		}
	}
}

func eachRoutedWorld(t *testing.T, test func(*routedWorld)) {
	for _, seed := range seeds.Take(t, 20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { test(newRoutedWorld(t, seed)) })
	}
}

func TestRoutedRandomFaultsEndWithOneHolder(t *testing.T) {
	eachRoutedWorld(t, func(w *routedWorld) {
		for range 60 {
			w.disturb(w.anyNode())
			if w.rand.IntN(4) == 0 {
				w.try(state.MoveFloating{ID: w.front().ID, To: w.anyNode().in.Self})
			}
			w.run(time.Duration(w.rand.IntN(8)) * time.Second)
		}
		sound := w.anyNode() // the faults of the others stay
		sound.cut = false
		sound.broken = false
		sound.in.Fitness.Ports = 0
		w.setAvailability(sound, model.AvailabilityActive)
		w.run(8 * time.Minute)
		w.checkServed()
		for _, n := range w.late {
			w.route = n
			w.astray = true
		}
		w.run(70 * time.Second)
		w.checkServed()
	})
}

func TestRoutedRandomFaultsOfOthersMoveNothing(t *testing.T) {
	eachRoutedWorld(t, func(w *routedWorld) {
		former := w.route // it returns with a stronger claim than it can keep
		former.in.Fitness.Ports = 1
		w.run(time.Second)
		former.cut = true
		w.run(20 * time.Second)
		holder := w.route
		grant := w.front().Grant
		former.cut = false
		former.in.Fitness.Ports = 0
		for range 60 {
			w.run(time.Duration(1+w.rand.IntN(8)) * time.Second)
			if n := w.anyNode(); n != holder {
				w.disturb(n)
			} else {
				n.cut = true // too briefly to be down
				w.run(2 * time.Second)
				n.cut = false
			}
		}
		for _, n := range w.nodes { // a global service starts
			n.in.Fitness.Ports++
			w.run(500 * time.Millisecond)
		}
		w.run(10 * time.Second)
		if w.route != holder || w.front().Grant != grant {
			w.Fatalf("the grant was %+v, and is %+v", grant, w.front().Grant)
		}
	})
}

func TestRoutedAfterARestore(t *testing.T) {
	w := newRoutedWorld(t, 0)
	backup := w.s
	restore := func(trial *model.Cluster) {
		self := model.Node{ID: w.route.in.Self}
		next, err := backup.Recover(state.RecoverConfig{At: w.now, Node: self, Trial: trial})
		if err != nil {
			t.Fatal(err)
		}
		w.s = next.State
		w.run(20 * time.Second)
	}
	w.route.cut = true
	w.run(20 * time.Second)
	restore(nil)
	w.checkServed()

	w.nodes = []*claimant{w.route}
	restore(new(routedCluster("trial")))
	if w.front().Grant.Node != "" {
		t.Error("a trial takes the address of the original cluster")
	}
}

func TestRoutedRefusals(t *testing.T) {
	w := newRoutedWorld(t, 0)
	refused := func(cmd state.Command, text string) {
		t.Helper()
		if r := w.try(cmd); r == nil || !strings.Contains(r.Message, text) {
			t.Errorf("%T: got %v, want %q", cmd, r, text)
		}
	}
	w.route.in.Fitness.Ports = 1
	w.run(time.Second)
	a := w.front()
	refused(state.MoveFloating{ID: a.ID}, "would not stay")
	refused(state.MoveFloating{ID: a.ID, To: "other"}, "has not claimed")
	onLAN := a.Spec
	onLAN.Routed = false
	refused(state.UpdateFloating{ID: a.ID, Spec: onLAN}, "cannot be changed")
}
