package dockerapi

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// networks returns the node's networks and, on a manager, the selected ones of the cluster.
func (c *call) networks(anyOf *pb.Selector) (ops.NetworkSet, error) {
	set, err := c.ops.Networks(c.ctx, anyOf)
	if onlyOwnNetworks(set.ClusterErr) {
		set.ClusterErr = nil
	}
	return set, err
}

// onlyOwnNetworks reports whether an error of the cluster's list means that the node shows just its own networks.
func onlyOwnNetworks(err error) bool {
	return noManager(err) || wire.ErrorInfoOf(err).Reason == wire.ReasonLocked
}

// joinedNetworks returns the cluster's networks that containers of this node are on. A worker shows only these.
func (c *call) joinedNetworks() (joined []*pb.Network, err error) {
	local, err := c.ops.Local(c.ctx)
	if err != nil {
		return nil, err
	}
	ids := map[model.NetworkID]bool{}
	err = c.eachBox(func(b box) {
		for _, e := range b.Endpoints {
			ids[e.Network] = true
		}
	})
	for id := range ids {
		m, _ := local.GetNetwork(c.ctx, &pb.ObjectRef{Ref: string(id)}) // its last container may have ended
		if n, _ := wire.NetworkFromProto(m); m != nil && dockerspec.Scope(n) == "swarm" {
			joined = append(joined, m)
		}
	}
	return joined, err
}

// joinedNetwork returns the one of joinedNetworks that the path names.
func (c *call) joinedNetwork() (ops.Network, error) {
	joined, err := c.joinedNetworks()
	if err != nil {
		return ops.Network{}, err
	}
	var set ops.NetworkSet
	for _, m := range joined {
		n, _ := wire.NetworkFromProto(m)
		set.All = append(set.All, ops.Network{Network: n, Local: true}) // the managers cannot be asked about it
	}
	return findNetwork(set, c.ref())
}

func findNetwork(set ops.NetworkSet, ref string) (ops.Network, error) {
	n, err := set.Find(ref)
	if ops.IsNotFound(err) {
		err = notFound("network", ref)
	}
	return n, err
}

// pathNetwork returns the network that the path names.
func (c *call) pathNetwork() (ops.Network, error) {
	set, err := c.networks(ops.Meaning(c.ref()))
	if err != nil {
		return ops.Network{}, err
	}
	return findNetwork(set, c.ref())
}

func (c *call) listNetworks() error {
	args, pass, err := compileFilters(c, ops.NetworkFilters())
	if err != nil {
		return err
	}
	conn, err := c.conn()
	if err != nil {
		return err
	}
	own, err := pb.NewLocalClient(conn).ListNetworks(c.ctx, &pb.ListNetworksRequest{})
	if err != nil {
		return err
	}
	out, req := c.list(), &pb.ListNetworksRequest{AnyOf: ops.FilteredBy(args, "id", "label"), PageSize: pageSize}
	take := func(page *pb.ListNetworksResponse) error {
		err := c.sendNetworks(out, args, pass, own.GetNetworks(), page.GetNetworks())
		own = nil // they belong to the first page
		return err
	}
	err = eachPage(c.ctx, pb.NewControlClient(conn).ListNetworks, req, &req.PageToken, take)
	if own != nil && (onlyOwnNetworks(err) || c.ops.InNoCluster(c.ctx, err)) {
		var joined []*pb.Network
		if joined, err = c.joinedNetworks(); err == nil {
			own.Networks = append(own.Networks, joined...)
			err = take(nil)
		}
	}
	return out.end(err)
}

func (c *call) sendNetworks(out *list, args filter.Args, pass filter.Test[ops.Network], ofNode, ofCluster []*pb.Network,
) error {
	all, err := ordered.Convert(slices.Concat(ofNode, ofCluster), wire.NetworkFromProto)
	var set ops.NetworkSet
	for i, n := range all {
		set.All = append(set.All, ops.Network{Network: n, Local: i < len(ofNode)})
	}
	ordered.SortBy(set.All, func(n ops.Network) string { return ordered.NaturalKey(n.Spec.Name) })
	if err == nil && args.Has("dangling") {
		err = c.ops.MarkUsed(c.ctx, set)
	}
	if err != nil {
		return err
	}
	var shown []network.Inspect
	for _, n := range set.All {
		if pass(n) {
			d := dockerspec.NetworkToDocker(n.Network)
			shown = append(shown, network.Inspect{Network: d, Containers: map[string]network.EndpointResource{}})
		}
	}
	return send(out, shown...)
}

func (c *call) inspectNetwork() error {
	n, err := c.pathNetwork()
	if errors.Is(err, notFound("network", c.ref())) {
		n, err = c.joinedNetwork()
	}
	if err != nil {
		return err
	}
	d := network.Inspect{Network: dockerspec.NetworkToDocker(n.Network)}
	// Services may name the predefined networks, so clients look for them in the scope swarm.
	if scope := c.query("scope"); scope != "" && scope != d.Scope && !n.Predefined() {
		return notFound("network", c.ref())
	}
	d.Containers = map[string]network.EndpointResource{}
	err = c.eachBox(func(b box) {
		if i := slices.IndexFunc(b.Endpoints, func(e model.Endpoint) bool { return e.Network == n.ID }); i >= 0 {
			d.Containers[string(b.ID)] = member(b.Spec.Name, b.Endpoints[i])
		}
	})
	if err != nil {
		return err
	}
	if c.flag("verbose") && !n.Local {
		if err := c.addServices(&d, n); err != nil {
			return err
		}
	}
	return c.reply(http.StatusOK, d)
}

func member(name string, e model.Endpoint) network.EndpointResource {
	d := network.EndpointResource{Name: name, EndpointID: string(e.ID), MacAddress: e.MAC[:]}
	for _, p := range e.Addrs {
		if p.Addr().Is4() {
			d.IPv4Address = p
		} else {
			d.IPv6Address = p
		}
	}
	return d
}

// addServices adds the services, their tasks and the nodes of a cluster's network.
func (c *call) addServices(d *network.Inspect, n ops.Network) error {
	inspected, err := c.ops.InspectNetwork(c.ctx, n, true)
	if err != nil {
		return err
	}
	detail, _ := inspected.(ops.NetworkDetail)
	services, err := c.ops.Services(c.ctx, &pb.Selector{NetworkIds: []string{string(n.ID)}})
	if err != nil {
		return err
	}
	for _, p := range detail.Peers {
		d.Peers = append(d.Peers, network.PeerInfo(p))
	}
	names, tasks := map[string]string{}, map[model.ServiceID][]network.Task{}
	for _, h := range detail.Holders {
		names[h.ID] = h.Name
	}
	for _, e := range detail.Endpoints {
		tasks[e.Service] = append(tasks[e.Service],
			network.Task{Name: names[string(e.Task)], EndpointID: string(e.ID), EndpointIP: e.Addr(false)})
	}
	d.Services = map[string]network.ServiceInfo{}
	for _, s := range services {
		info := network.ServiceInfo{Tasks: tasks[s.ID], Ports: []string{}}
		for _, vip := range s.VIPOn(n.ID) {
			if vip.Is4() {
				info.VIP = vip
			}
		}
		if info.VIP.IsValid() || len(info.Tasks) > 0 {
			d.Services[s.Spec.Name] = info
		}
	}
	return nil
}

func (c *call) createNetwork() error {
	var req struct {
		network.CreateRequest
		CheckDuplicate bool // names are always unique
	}
	warnings, err := c.decode(&req)
	if err != nil {
		return err
	}
	readIPv6Option(&req.CreateRequest)
	spec, err := dockerspec.NetworkFromDocker(req.CreateRequest)
	if err != nil {
		return err
	}
	set, err := c.networks(&pb.Selector{Names: []string{spec.Name}})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(set.All, func(n ops.Network) bool { return strings.EqualFold(n.Spec.Name, spec.Name) }) {
		return fail(http.StatusConflict, "network with name %s already exists", spec.Name)
	}
	if err := ownlabels.Network.Check(spec.Labels, nil); err != nil {
		return invalid("%v", err)
	}
	if req.EnableIPv6 == nil {
		spec.IPv6 = c.ops.NeedsIPv6(c.ctx, spec)
	}
	warnings = append(warnings, dropUnusedSubnets(&spec)...)
	id, err := c.ops.CreateNetwork(c.ctx, spec)
	if err != nil {
		return err
	}
	warnings = append(warnings, ops.ConfigWarnings(spec)...)
	warnings = append(warnings, c.ops.RuleWarnings(c.ctx, id, spec)...)
	return c.reply(http.StatusCreated, network.CreateResponse{ID: id, Warning: strings.Join(warnings, "; ")})
}

func (c *call) removeNetwork() error {
	n, err := c.pathNetwork()
	if err != nil {
		return err
	}
	if n.Predefined() {
		return fail(http.StatusForbidden, "%s is a pre-defined network and cannot be removed", n.Spec.Name)
	}
	if err := c.ops.RemoveNetwork(c.ctx, n); n.Local && status.Code(err) == codes.FailedPrecondition {
		return fail(http.StatusForbidden, "%s", ops.Message(err))
	} else if err != nil {
		return err
	}
	return c.reply(http.StatusNoContent, nil)
}

func (c *call) pruneNetworks() error {
	var p ops.Prune
	if err := c.readPruneFilters(&p, ops.PruneOfNetworks); err != nil {
		return err
	}
	set, err := c.networks(p.Selector())
	if err := cmp.Or(err, set.ClusterErr); err != nil {
		return err
	}
	pruned, err := c.ops.PruneNetworks(c.ctx, set, p)
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, network.PruneReport{NetworksDeleted: pruned.Removed})
}
