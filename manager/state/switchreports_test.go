package state

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// Only reports that answer the latest change count, and each direction waits for its own way.
func TestASwitchWaitsForTheReportsOfAllNodes(t *testing.T) {
	s := apply(t, populated(t), RaiseLevel{Level: model.LiveLevel})
	nodes := map[string]model.NodeID{"n1": id[model.NodeID]("n"), "host": id[model.NodeID]("n2")}
	start := func(name string) {
		d := model.NodeDescription{Hostname: name, FeatureLevel: model.LiveLevel, WireGuardPubKey: make([]byte, 32)}
		s = apply(t, s, OpenSession{Node: nodes[name], Manager: nodes["n1"], NewEpoch: true, Description: d})
	}
	report := func(name string, r model.SwitchReport) {
		n, _ := s.Node(nodes[name])
		s = apply(t, s, ReportPorts{Node: n.ID, Epoch: n.Epoch, Switch: r})
	}
	app := func() model.Network {
		n, _ := s.Network(id[model.NetworkID]("net"))
		return n
	}
	encrypt := func(on bool) (revision uint64) {
		spec := app().Spec
		spec.Encrypted = on
		s = apply(t, s, UpdateNetwork{ID: app().ID, Version: app().Meta.Updated, Spec: spec})
		return s.SwitchRevision()
	}
	awaits := func(want string) {
		t.Helper()
		if got := s.SwitchAwaits(app()); got != want {
			t.Errorf("it waits for %q, want %q", got, want)
		}
	}
	start("n1")
	start("host")

	on := encrypt(true)
	awaits("nodes host, n1 to test UDP port 51820")
	report("n1", model.SwitchReport{Revision: on, NoTunnel: []string{"host"}})
	awaits("UDP port 51820 to open between node host and n1")
	report("n1", model.SwitchReport{Revision: on, OnlyTunnel: []string{"host"}})
	report("host", model.SwitchReport{Revision: on})
	awaits("")
	start("host")
	awaits("nodes host to test UDP port 51820")

	s = apply(t, s, AdvanceNetwork{ID: app().ID, Version: app().Meta.Updated, Changing: true, Switching: true, Encrypted: true})
	if got := s.SwitchRevision(); got != 0 {
		t.Errorf("after the switch, the nodes are still asked for revision %d", got)
	}
	off := encrypt(false)
	awaits("nodes host, n1 to test UDP port 4789")
	report("n1", model.SwitchReport{Revision: off, OnlyTunnel: []string{"host"}})
	awaits("UDP port 4789 to open between node host and n1")
	report("n1", model.SwitchReport{Revision: off, NoTunnel: []string{"host"}})
	report("host", model.SwitchReport{Revision: off, NoTunnel: []string{"n1"}})
	awaits("") // a broken tunnel is a reason to leave it
}
