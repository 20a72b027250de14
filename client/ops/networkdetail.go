package ops

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// NetworkDetail is a network with its members. For networks of the cluster, services and allocated addresses are only
// read on request.
type NetworkDetail struct {
	model.Network
	Scope      string
	Services   []networkService
	Endpoints  []model.Endpoint
	Holders    []holder
	Containers map[string]container
	Warnings   []string
	Peers      []peer
}

// NetworkSummary is a NetworkDetail without the verbose details. They are null in JSON, because an empty list would
// mean that there are none.
type NetworkSummary struct {
	model.Network
	Scope                        string
	Services, Endpoints, Holders any
	Containers                   map[string]container
	Warnings                     []string
	Peers                        any
}

// peer is a node with endpoints on a network.
type peer struct {
	Name string
	IP   netip.Addr
}

type networkService struct {
	ID   model.ServiceID
	Name string
	VIPs []string
}

// holder is the owner of an address on a network.
type holder struct {
	Address netip.Addr
	// Kind is gateway, auxiliary, reserved, service, task or sandbox.
	Kind, Name, ID string
	MAC            string
	Aliases        []string
	// Node is set for tasks. State is that of a task or of a sandbox on this node. Only its own node knows the state
	// of a sandbox.
	Node, State string
}

// InspectNetwork returns a NetworkDetail. Without verbose, it returns a NetworkSummary for a cluster's network.
func (c Client) InspectNetwork(ctx context.Context, n Network, verbose bool) (any, error) {
	info := NetworkDetail{Network: n.Network, Scope: n.Scope()}
	if n.Local {
		boxes, err := c.Sandboxes(ctx)
		if err != nil {
			return info, err
		}
		info.hold(n)
		for _, s := range boxes {
			info.holdSandbox(s)
		}
		info.sort()
		info.Containers = containers(boxes, n.ID)
		return info, nil
	}
	if boxes, err := c.Sandboxes(ctx); err == nil { // a manager on another host has no local sandboxes
		info.Containers = containers(boxes, n.ID)
	}
	found, err := c.Clashes(ctx, n.Network)
	if err != nil {
		return info, err
	}
	for _, c := range found {
		info.Warnings = append(info.Warnings, c.String()+"; fix: "+c.Cure())
	}
	info.Warnings = slices.Concat(info.Warnings, n.NearlyFull(), n.Notes())
	if !verbose {
		return NetworkSummary{n.Network, n.Scope(), nil, nil, nil, info.Containers, info.Warnings, nil}, nil
	}
	info.hold(n)
	if err := c.clusterHolders(ctx, &info); err != nil {
		return info, err
	}
	info.sort()
	return info, nil
}

func (i *NetworkDetail) hold(n Network) {
	for _, s := range n.Subnets {
		if s.Gateway.IsValid() {
			i.Holders = append(i.Holders, holder{Address: s.Gateway, Kind: "gateway"})
		}
		for _, name := range slices.Sorted(maps.Keys(s.Aux)) {
			i.Holders = append(i.Holders, holder{Address: s.Aux[name], Kind: "auxiliary", Name: name})
		}
	}
}

func (i *NetworkDetail) holdSandbox(s Sandbox) {
	for _, e := range s.Endpoints {
		if e.Network != i.ID {
			continue
		}
		i.holdEndpoint(e, holder{Kind: "sandbox", Name: s.Spec.Name, ID: string(s.ID), State: s.State.String()})
	}
}

func (i *NetworkDetail) holdEndpoint(e model.Endpoint, h holder) {
	h.MAC, h.Aliases = e.MAC.String(), e.Aliases
	for _, p := range e.Addrs {
		h.Address = p.Addr()
		i.Holders = append(i.Holders, h)
	}
}

func (i *NetworkDetail) sort() {
	slices.SortStableFunc(i.Holders, func(a, b holder) int { return a.Address.Compare(b.Address) })
}

func (c Client) clusterHolders(ctx context.Context, info *NetworkDetail) error {
	var (
		services []Service
		tasks    []model.Task
		nodes    []Node
		ends     []model.Endpoint
	)
	members := &pb.Selector{NetworkIds: []string{string(info.ID)}}
	err := parallel.Do(
		func() (err error) { services, err = c.Services(ctx, members); return err },
		func() (err error) {
			tasks, err = c.Tasks(ctx, TaskSource{AnyOf: members, withoutSpecs: true})
			return err
		},
		func() (err error) { nodes, err = c.Nodes(ctx); return err },
		func() (err error) { ends, err = c.Endpoints(ctx, string(info.ID)); return err })
	if err != nil {
		return err
	}
	for _, s := range services {
		vips := s.VIPOn(info.ID)
		if len(vips) == 0 {
			continue
		}
		e := networkService{ID: s.ID, Name: s.Spec.Name}
		for _, v := range vips {
			e.VIPs = append(e.VIPs, v.String())
			info.Holders = append(info.Holders,
				holder{Address: v, Kind: "service", Name: s.Spec.Name, ID: string(s.ID)})
		}
		info.Services = append(info.Services, e)
	}
	byID := map[model.TaskID]model.Task{}
	for _, t := range tasks {
		byID[t.ID] = t
	}
	names := map[model.NodeID]string{}
	for _, n := range nodes {
		names[n.ID] = n.Name()
	}
	for _, n := range nodes {
		if info.Spec.Ingress || slices.ContainsFunc(ends, func(e model.Endpoint) bool { return e.Node == n.ID }) {
			info.Peers = append(info.Peers, peer{n.Name(), n.Description.VTEP})
		}
	}
	for _, e := range ends {
		info.Endpoints = append(info.Endpoints, e)
		h := holder{Kind: "task", ID: string(e.Task), Node: names[e.Node]}
		switch t, ok := byID[e.Task]; {
		case ok && t.Standalone():
			h.Kind, h.Name = "sandbox", t.Name()
		case ok:
			h.Name, h.State = t.Name(), t.Status.State.String()
		}
		info.holdEndpoint(e, h)
	}
	for _, s := range services {
		info.holdReserved(s.Service)
	}
	return nil
}

// holdReserved adds the chosen addresses of a service that no task has now.
func (i *NetworkDetail) holdReserved(s model.Service) {
	for _, att := range s.Spec.Networks {
		for _, a := range att.ChosenAddrs {
			held := slices.ContainsFunc(i.Holders, func(h holder) bool { return h.Address == a })
			if att.Network == i.ID && !held {
				i.Holders = append(i.Holders, holder{Address: a, Kind: "reserved", Name: s.Spec.Name, ID: string(s.ID)})
			}
		}
	}
}
