// Package endpointlist lists the endpoints that a node knows, for `swarmnet network endpoints`. It is pure.
package endpointlist

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Source is where a node has an endpoint from.
type Source string

const (
	Session Source = "session"
	Gossip  Source = "gossip"
	Disk    Source = "disk" // nothing has replaced the stored set since the daemon's start
)

// State says whether an endpoint gets new connections, or why not.
type State string

const (
	Pending     State = "pending" // its task has no node
	Starting    State = "starting"
	Ready       State = "ready"
	Unhealthy   State = "unhealthy"
	Draining    State = "draining"
	Ended       State = "ended"
	GivenUp     State = "given-up" // see model.PeerEndpoint
	NodeDown    State = "node-down"
	Unreachable State = "unreachable" // the data path to its node loses packets
)

// States has all states, and Sources all sources.
var (
	States  = []State{Pending, Starting, Ready, Unhealthy, Draining, Ended, GivenUp, NodeDown, Unreachable}
	Sources = []Source{Session, Gossip, Disk}
)

// The errors of List.
var (
	ErrUnknown   = errors.New("this node knows no such network of the cluster")
	ErrAmbiguous = errors.New("the ids of several networks begin like that")
)

// Input is a node's knowledge of its cluster.
type Input struct {
	// Set is the one that the node plans from, with only the cluster's networks.
	Set model.AssignmentSet
	// Own is the source of the node's own endpoints, and Remote that of the other endpoints in Set. They differ while the
	// node follows the gossip tables, because these never change its own.
	Own, Remote Source
	// Tables are the newest gossip tables, or zero. They add the networks that Set lacks.
	Tables model.AssignmentSet
	View   gossip.View
}

// Row is an endpoint with the names of the objects that it refers to.
type Row struct {
	model.PeerEndpoint
	NetworkName, ServiceName, NodeName string
	VTEP                               netip.Addr
	Shown                              State
	Ports                              []model.PortSpec
	Source                             Source
	NetworkInUse                       bool
}

func (in Input) networks() map[model.NetworkID]model.Network {
	all := map[model.NetworkID]model.Network{}
	maps.Copy(all, in.Tables.Networks)
	maps.Copy(all, in.Set.Networks)
	return all
}

// NetworkNames returns the names of all known networks, in order.
func (in Input) NetworkNames() (names []string) {
	for _, n := range in.networks() {
		names = append(names, n.Spec.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// resolve returns the networks with an id, a name or a unique prefix of an id, or all for an empty reference. A name may
// have two, because a node keeps a removed network while it is on it.
func (in Input) resolve(ref string) (map[model.NetworkID]model.Network, error) {
	all := in.networks()
	if ref == "" {
		return all, nil
	}
	matching := func(matches func(model.Network) bool) map[model.NetworkID]model.Network {
		found := maps.Clone(all)
		maps.DeleteFunc(found, func(_ model.NetworkID, n model.Network) bool { return !matches(n) })
		return found
	}
	if n, ok := all[model.NetworkID(ref)]; ok {
		return map[model.NetworkID]model.Network{n.ID: n}, nil
	}
	if named := matching(func(n model.Network) bool { return n.Spec.Name == ref }); len(named) > 0 {
		return named, nil
	}
	prefixed := matching(func(n model.Network) bool { return refs.MeansID(ref, n.ID) })
	switch len(prefixed) {
	case 0:
		return nil, fmt.Errorf("network %q: %w", ref, ErrUnknown)
	case 1:
		return prefixed, nil
	}
	return nil, fmt.Errorf("network %q: %w", ref, ErrAmbiguous)
}

// List returns the endpoints of a network, or of all for an empty reference, ordered by network and address.
func List(in Input, network string) ([]Row, error) {
	wanted, err := in.resolve(network)
	if err != nil {
		return nil, err
	}
	var rows []Row
	for _, ep := range in.Set.Endpoints {
		if _, ok := wanted[ep.Network]; !ok {
			continue
		}
		r := rowOf(in.Set, in.View, ep)
		r.Source, r.NetworkInUse = in.Remote, true
		if ep.Node == in.Set.Self {
			r.Source = in.Own
		}
		rows = append(rows, r)
	}
	for _, ep := range in.Tables.Endpoints {
		_, isWanted := wanted[ep.Network]
		if _, inUse := in.Set.Networks[ep.Network]; isWanted && !inUse {
			r := rowOf(in.Tables, in.View, ep)
			r.Source = Gossip
			rows = append(rows, r)
		}
	}
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(a.NetworkName, b.NetworkName), a.Addr(false).Compare(b.Addr(false)), cmp.Compare(a.ID, b.ID))
	})
	return rows, nil
}

func rowOf(set model.AssignmentSet, view gossip.View, ep model.PeerEndpoint) Row {
	network, service := set.Networks[ep.Network], set.Services[ep.Service]
	r := Row{
		PeerEndpoint: ep, NetworkName: network.Spec.Name, ServiceName: service.Spec.Name,
		NodeName: model.ShortID(ep.Node), Shown: stateOf(set, view, ep), Ports: service.Ports,
	}
	if node, known := set.Nodes[ep.Node]; known {
		r.NodeName = node.Name()
		if network.Spec.Driver == model.DriverOverlay {
			r.VTEP = overlay.VTEPOn(network, node)
		}
	}
	// A task keeps its host-mode ports until it is replaced, which only its own node can tell.
	if task, isOwn := set.Tasks[ep.Task]; isOwn {
		onMesh := func(p model.PortSpec) bool { return p.Mode == model.PublishIngress }
		r.Ports = append(service.IngressPorts(), slices.DeleteFunc(slices.Clone(task.Ports), onMesh)...)
	}
	return r
}

func stateOf(set model.AssignmentSet, view gossip.View, ep model.PeerEndpoint) State {
	row, _ := view.Row(ep.ID, ep.Node)
	switch {
	case ep.State.Terminal():
		return Ended
	case ep.Node == "":
		return Pending
	case ep.GivenUp:
		return GivenUp
	case view.Gone(set, ep):
		return NodeDown
	case ep.Desired > model.DesireRunning, row.State == gossip.EndpointDraining:
		return Draining
	case len(gossip.Usable(set, view, []model.PeerEndpoint{ep})) == 0:
		return Starting
	case !view.Reaches(set, ep):
		return Unreachable
	case row.State == gossip.EndpointUnhealthy:
		return Unhealthy
	}
	return Ready
}
