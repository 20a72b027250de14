package cli

import (
	"context"
	"net/netip"
	"slices"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/driver"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// networkInfo is a network with its members. For networks of the cluster, services and allocated addresses are only
// read with inspect -v.
type networkInfo struct {
	swarmnet.Network
	Scope      string
	Services   []networkService
	Endpoints  []swarmnet.Endpoint
	Holders    []holder
	Containers map[string]container
	Warnings   []string
	Peers      []peer
}

// sparse is a networkInfo without the details of -v. They are null in JSON, because an empty list would mean that
// there are none.
type sparse struct {
	swarmnet.Network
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
	ID   swarmnet.ServiceID
	Name string
	VIPs []string
}

// holder is the owner of an address on a network.
type holder struct {
	Address netip.Addr
	// Kind is gateway, auxiliary, service, task or sandbox.
	Kind, Name, ID string
	MAC            string
	Aliases        []string
	// Node is set for tasks. State is that of a task or of a sandbox on this node. Only its own node knows the state
	// of a sandbox.
	Node, State string
}

func (a *app) networkInspectCmd() *cobra.Command {
	var verbose bool
	cmd := inspectCmd(a, "NETWORK", "Show all fields of networks", a.completeNetworks(nil), func(ctx context.Context, ref string) (any, error) {
		n, err := a.network(ctx, ref)
		if err != nil {
			return nil, err
		}
		return a.networkInfo(ctx, n, verbose)
	})
	cmd.Long = `Show all fields of networks of this node and of its cluster.

Like docker network inspect, with swarmnet's own fields beside docker's:
  - Containers has the sandboxes and tasks of this node that are on the network.
  - Holders has the owner of each allocated address.
  - Warnings names the nodes with a route to addresses of the network, and the cure.
Services, Endpoints, Holders and Peers of a cluster's network are null without -v.`
	addVerbose(cmd, &verbose)
	return cmd
}

func addVerbose(cmd *cobra.Command, verbose *bool) {
	cmd.Flags().BoolVarP(verbose, "verbose", "v", false, "for networks of the cluster, also show services, endpoints and allocated addresses")
}

func (a *app) networkInfo(ctx context.Context, n network, verbose bool) (any, error) {
	info := networkInfo{Network: n.Network, Scope: n.scope()}
	if n.local {
		boxes, err := a.sandboxes(ctx)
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
	if boxes, err := a.sandboxes(ctx); err == nil { // a manager on another host has no local sandboxes
		info.Containers = containers(boxes, n.ID)
	}
	found, err := a.clashes(ctx, n.Network)
	if err != nil {
		return info, err
	}
	for _, c := range found {
		info.Warnings = append(info.Warnings, c.String()+"; cure: "+c.Cure())
	}
	if !verbose {
		return sparse{n.Network, n.scope(), nil, nil, nil, info.Containers, info.Warnings, nil}, nil
	}
	info.hold(n)
	if err := a.clusterHolders(ctx, &info); err != nil {
		return info, err
	}
	info.sort()
	return info, nil
}

func (i *networkInfo) hold(n network) {
	for _, s := range n.Subnets {
		if s.Gateway.IsValid() {
			i.Holders = append(i.Holders, holder{Address: s.Gateway, Kind: "gateway"})
		}
		for _, name := range sortedKeys(s.Aux) {
			i.Holders = append(i.Holders, holder{Address: s.Aux[name], Kind: "auxiliary", Name: name})
		}
	}
}

func (i *networkInfo) holdSandbox(s sandboxInfo) {
	for _, e := range s.Endpoints {
		if e.Network != i.ID {
			continue
		}
		i.holdEndpoint(e, holder{Kind: "sandbox", Name: s.Spec.Name, ID: string(s.ID), State: s.State.String()})
	}
}

func (i *networkInfo) holdEndpoint(e swarmnet.Endpoint, h holder) {
	h.MAC, h.Aliases = e.MAC.String(), e.Aliases
	for _, p := range e.Addrs {
		h.Address = p.Addr()
		i.Holders = append(i.Holders, h)
	}
}

func (i *networkInfo) sort() {
	slices.SortStableFunc(i.Holders, func(a, b holder) int { return a.Address.Compare(b.Address) })
}

func (a *app) clusterHolders(ctx context.Context, info *networkInfo) error {
	services, err := a.services(ctx)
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
			info.Holders = append(info.Holders, holder{Address: v, Kind: "service", Name: s.Spec.Name, ID: string(s.ID)})
		}
		info.Services = append(info.Services, e)
	}
	tasks, err := a.tasks(ctx, taskSource{})
	if err != nil {
		return err
	}
	byID := map[swarmnet.TaskID]swarmnet.Task{}
	for _, t := range tasks {
		byID[t.ID] = t
	}
	nodes, err := a.nodes(ctx)
	if err != nil {
		return err
	}
	names := map[swarmnet.NodeID]string{}
	for _, n := range nodes {
		names[n.ID] = n.Name()
	}
	ends, err := a.endpoints(ctx, string(info.ID))
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if info.Spec.Ingress || slices.ContainsFunc(ends, func(e swarmnet.Endpoint) bool { return e.Node == n.ID }) {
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
	return nil
}

// endpoints returns the endpoints on one network of the cluster. If network is empty, it returns all endpoints.
func (a *app) endpoints(ctx context.Context, network string) ([]swarmnet.Endpoint, error) {
	control, err := a.control(ctx)
	if err != nil {
		return nil, err
	}
	list, err := listEndpoints(ctx, control, network)
	if err != nil {
		return nil, err
	}
	out := make([]swarmnet.Endpoint, len(list))
	for i, m := range list {
		if out[i], err = wire.EndpointFromProto(m); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// markUsed sets the used field of each network.
func (a *app) markUsed(ctx context.Context, set networkSet) error {
	used, err := a.usedNetworks(ctx, set)
	for i, n := range set.all {
		set.all[i].used = used[n.ID] || used[swarmnet.NetworkID(n.Spec.Name)]
	}
	return err
}

// usedNetworks returns the networks with a service, task or sandbox of this node, or with one that is about to join.
// The keys are ids, or names if a spec has the name.
func (a *app) usedNetworks(ctx context.Context, set networkSet) (map[swarmnet.NetworkID]bool, error) {
	used := map[swarmnet.NetworkID]bool{}
	if slices.ContainsFunc(set.all, func(n network) bool { return n.local }) {
		boxes, err := a.sandboxes(ctx)
		if err != nil {
			return nil, err
		}
		for _, s := range boxes {
			for _, n := range s.Spec.Networks {
				used[n.Network] = true
			}
			for _, e := range s.Endpoints {
				used[e.Network] = true
			}
		}
	}
	if !slices.ContainsFunc(set.all, func(n network) bool { return !n.local }) {
		return used, nil
	}
	services, err := a.services(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range services {
		for _, n := range s.Spec.Networks {
			used[n.Network] = true
		}
	}
	ends, err := a.endpoints(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, e := range ends {
		used[e.Network] = true
	}
	return used, nil
}

// connectable reports whether a sandbox can be connected to networks.
func connectable(s sandboxInfo) bool {
	return s.Spec.Mode == swarmnet.ModeNetworks || s.Spec.Mode == swarmnet.ModeNone
}

func (a *app) completeConnect(network func(network) bool) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		switch len(args) {
		case 0:
			return a.networkRefs(nil, prefix, network), cobra.ShellCompDirectiveNoFileComp
		case 1:
			return a.sandboxNames(nil, prefix, connectable), cobra.ShellCompDirectiveNoFileComp
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
}

// notStackless reports whether sandboxes can be connected to a network.
func notStackless(n network) bool {
	return !driver.Of(n.Network).Stack
}
