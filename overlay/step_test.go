package overlay

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/model"
)

// TestStepIsTheWholeDifference checks that what Step removes does not change the Diff.
func TestStepIsTheWholeDifference(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		multicast := rapid.Bool().Draw(t, "multicast")
		draw := func(label string, set model.AssignmentSet) Desired {
			app := set.Networks["app"]
			app.Spec.Multicast = multicast
			set.Networks["app"] = app
			set.Endpoints = maps.Clone(set.Endpoints)
			for i := range rapid.IntRange(0, 6).Draw(t, label) {
				addr := netip.AddrFrom4([4]byte{10, 0, 1, byte(10 + 2*i + rapid.IntRange(0, 1).Draw(t, label+" addr"))}) // unique for each endpoint
				id := model.EndpointID(fmt.Sprint("more", i))
				set.Endpoints[id] = model.PeerEndpoint{Endpoint: model.Endpoint{
					ID: id, Network: model.NetworkID(rapid.SampledFrom([]string{"app", "ingress"}).Draw(t, label+" network")), Task: model.TaskID(id),
					Node: model.NodeID(rapid.SampledFrom([]string{"n1", "n2"}).Draw(t, label+" node")),
					MAC:  model.MACFor(addr), Addrs: []netip.Prefix{netip.PrefixFrom(addr, 24)}}}
			}
			if rapid.IntRange(0, 3).Draw(t, label+" networks") == 0 {
				set.Networks = maps.Clone(set.Networks)
				delete(set.Networks, "app")
			}
			return Compute(set, 1500, 0)
		}
		from, to := draw("from", twoNodes()), draw("to", twoNodes())
		was, is, ok := Step(from, to)
		if !ok {
			t.Fatal("they differ in endpoints and networks alone")
		}
		whole, part := lines(Diff(from.Objects(), to.Objects())), lines(Diff(was.Objects(), is.Objects()))
		if !slices.Equal(whole, part) {
			t.Fatalf("%v instead of %v", part, whole)
		}
		if from.Equal(to) != (from.String() == to.String()) {
			t.Fatalf("equal: %v\n%s\n%s", from.Equal(to), from, to)
		}
		other := twoNodes()
		delete(other.Nodes, "n2")
		without := draw("other", other)
		without.Members = from.Members // as if it had only left the ingress network
		if _, _, ok := Step(from, without); ok {
			t.Fatal("that a node has gone is no endpoint's change")
		}
		for _, pair := range [][2]Desired{{from, without}, {without, from}} {
			was, is, ok := StepWithNodes(pair[0], pair[1])
			whole, part := lines(Diff(pair[0].Objects(), pair[1].Objects())), lines(Diff(was.Objects(), is.Objects()))
			if !ok || !slices.Equal(whole, part) {
				t.Fatalf("a node comes or goes: %v, %v instead of %v", ok, part, whole)
			}
		}
	})
}

func lines(ops []Op) []string {
	var out []string
	for _, op := range ops {
		out = append(out, op.String())
	}
	slices.Sort(out)
	return slices.Compact(out)
}
