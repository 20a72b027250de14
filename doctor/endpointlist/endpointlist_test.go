package endpointlist

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

func addNetwork(set model.AssignmentSet, id model.NetworkID, name string) {
	set.Networks[id] = model.Network{ID: id, Spec: model.NetworkSpec{Name: name, Driver: model.DriverOverlay}}
}

func addEndpoint(set model.AssignmentSet, name string, network model.NetworkID, node model.NodeID, addr string) {
	e := model.Endpoint{
		ID: model.EndpointID(name), Task: model.TaskID(name), Service: "web", Network: network, Node: node,
		Addrs: []netip.Prefix{netip.MustParsePrefix(addr + "/24")},
	}
	set.Endpoints[e.ID] = model.PeerEndpoint{Endpoint: e, TaskName: name, Desired: model.DesireRunning, State: model.TaskRunning}
}

// following returns the input of n1, which follows gossip and uses only the network app. Its task has an older port.
func following() Input {
	in := Input{Set: model.EmptyAssignmentSet(), Tables: model.EmptyAssignmentSet(), Own: Disk, Remote: Gossip}
	in.Set.Self = "n1"
	hostPort := func(n uint16) model.PortSpec {
		return model.PortSpec{Target: 80, Published: n, Mode: model.PublishHost}
	}
	onMesh := model.PortSpec{Target: 80, Published: 8080}
	for _, set := range []model.AssignmentSet{in.Set, in.Tables} {
		for i, id := range []model.NodeID{"n1", "n2"} {
			d := model.NodeDescription{Hostname: string(id), VTEP: netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})}
			set.Nodes[id] = model.Node{ID: id, Description: d, Status: model.NodeStatus{State: model.NodeReady}}
		}
		set.Services["web"] = model.Service{ID: "web", Ports: []model.PortSpec{onMesh, hostPort(9001)}}
		addNetwork(set, "xxxx1", "app")
		addEndpoint(set, "remote", "xxxx1", "n2", "10.0.1.10")
	}
	addEndpoint(in.Set, "own", "xxxx1", "n1", "10.0.1.9")
	in.Set.Tasks["own"] = model.Task{ID: "own", Ports: []model.PortSpec{onMesh, hostPort(9000)}}
	addEndpoint(in.Tables, "not applied yet", "xxxx1", "n2", "10.0.1.11")
	addNetwork(in.Tables, "xxxx2", "back")
	addEndpoint(in.Tables, "far", "xxxx2", "n2", "10.0.0.2")
	return in
}

func TestTablesAddOnlyTheNetworksThatTheNodeLacks(t *testing.T) {
	rows, err := List(following(), "")
	var got []string
	for _, r := range rows {
		got = append(got, fmt.Sprint(r.NetworkName, " ", r.TaskName, " ", r.VTEP, " ", r.Source, " ", r.NetworkInUse, r.Ports))
	}
	want := []string{
		"app own 192.0.2.1 disk true [8080:80/tcp 9000:80/tcp (host)]",
		"app remote 192.0.2.2 gossip true [8080:80/tcp 9001:80/tcp (host)]",
		"back far 192.0.2.2 gossip false [8080:80/tcp 9001:80/tcp (host)]",
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v\nwant %q", got, err, want)
	}
}

func TestNetworkIsFoundByIDNameOrPrefix(t *testing.T) {
	in := following()
	addNetwork(in.Tables, "yyyy1", "app") // the node keeps a removed network of that name
	addEndpoint(in.Tables, "successor", "yyyy1", "n2", "10.0.3.2")
	for ref, want := range map[string]struct {
		rows int
		err  error
	}{
		"xxxx1": {rows: 2}, "back": {rows: 1}, "app": {rows: 3}, "yyyy": {rows: 1},
		"y": {err: ErrUnknown}, "xxxx": {err: ErrAmbiguous}, "ap": {err: ErrUnknown},
	} {
		if rows, err := List(in, ref); len(rows) != want.rows || !errors.Is(err, want.err) {
			t.Errorf("%s: %d rows, %v; want %+v", ref, len(rows), err, want)
		}
	}
	if got := in.NetworkNames(); !slices.Equal(got, []string{"app", "back"}) {
		t.Errorf("names: %v", got)
	}
}

func TestEachStateHasItsCause(t *testing.T) {
	type change func(*Input, *model.PeerEndpoint)
	ownerSays := func(state gossip.EndpointState) change {
		return func(in *Input, ep *model.PeerEndpoint) {
			ep.State = model.TaskStarting // the owner is ahead of the managers
			in.View.Endpoints = map[model.EndpointID]gossip.EndpointRow{ep.ID: {Owner: ep.Node, State: state}}
		}
	}
	causes := map[State]change{
		Pending:     func(_ *Input, ep *model.PeerEndpoint) { ep.Node = "" },
		Starting:    ownerSays(gossip.EndpointUp),
		Ready:       ownerSays(gossip.EndpointReady),
		Unhealthy:   ownerSays(gossip.EndpointUnhealthy),
		Draining:    ownerSays(gossip.EndpointDraining),
		Ended:       func(_ *Input, ep *model.PeerEndpoint) { ep.State = model.TaskFailed },
		GivenUp:     func(_ *Input, ep *model.PeerEndpoint) { ep.GivenUp = true },
		Unreachable: func(in *Input, _ *model.PeerEndpoint) { in.View.Unreached = map[gossip.Way]bool{{Node: "n2"}: true} },
		NodeDown: func(in *Input, _ *model.PeerEndpoint) {
			in.Set.Nodes["n2"] = model.Node{ID: "n2", Status: model.NodeStatus{State: model.NodeDown}}
		},
	}
	for _, want := range States {
		in := following()
		ep := in.Set.Endpoints["remote"]
		causes[want](&in, &ep)
		if got := stateOf(in.Set, in.View, ep); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
