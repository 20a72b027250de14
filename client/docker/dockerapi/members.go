package dockerapi

import (
	"cmp"
	"net/http"
	"reflect"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (c *call) listNodes() error {
	args, err := c.filters()
	if err != nil {
		return err
	}
	out := c.list()
	return out.end(c.eachNode(args, func(n swarm.Node) error { return send(out, n) }))
}

func (c *call) findNode(control pb.ControlClient, ref string) (model.Node, error) {
	m, err := control.GetNode(c.ctx, &pb.ObjectRef{Ref: ref})
	if ops.IsNotFound(err) {
		err = notFound("node", ref)
	}
	if err != nil {
		return model.Node{}, err
	}
	return wire.NodeFromProto(m)
}

// pathNode returns the node that the path names.
func (c *call) pathNode() (model.Node, pb.ControlClient, error) {
	control, err := c.control()
	if err != nil {
		return model.Node{}, nil, err
	}
	n, err := c.findNode(control, c.ref())
	return n, control, err
}

func (c *call) inspectNode() error {
	n, _, err := c.pathNode()
	if err != nil {
		return err
	}
	d, err := c.showOneNode(n.ID)
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, d)
}

func (c *call) showOneNode(id model.NodeID) (d swarm.Node, err error) {
	err = c.eachNode(filter.Args{"id": {string(id)}}, func(n swarm.Node) error {
		d = n
		return nil
	})
	if err == nil && d.ID == "" {
		err = notFound("node", string(id))
	}
	return d, err
}

func (c *call) eachNode(args filter.Args, take func(swarm.Node) error) error {
	pass, err := ops.NodeFilters().Compile(args)
	if err != nil {
		return err
	}
	control, err := c.control()
	if err != nil {
		return err
	}
	req := &pb.ListNodesRequest{IdPrefixes: args["id"], NamePrefixes: args["name"], PageSize: pageSize}
	return eachPage(c.ctx, control.ListNodes, req, &req.PageToken, func(page *pb.ListNodesResponse) error {
		return c.showNodes(pass, page, take)
	})
}

func (c *call) showNodes(pass filter.Test[model.Node], page *pb.ListNodesResponse, take func(swarm.Node) error) error {
	nodes, err := ordered.Convert(page.GetNodes(), wire.NodeFromProto)
	if err != nil {
		return err
	}
	cluster, err := c.cluster()
	if err != nil {
		return err
	}
	managers := map[string]*swarm.ManagerStatus{}
	for _, m := range page.GetManagers() {
		s := &swarm.ManagerStatus{Leader: m.GetLeader(), Addr: m.GetAddr(), Reachability: swarm.ReachabilityUnreachable}
		managers[m.GetNode()] = s
		if m.GetReachable() {
			s.Reachability = swarm.ReachabilityReachable
		}
	}
	root := tlsInfo(cluster.CA)
	for _, n := range nodes {
		if !pass(n) {
			continue
		}
		d := showNode(n)
		d.ManagerStatus = managers[d.ID]
		if cluster.CA.Missed(n) == 0 {
			d.Description.TLSInfo = root
		}
		if err := take(d); err != nil {
			return err
		}
	}
	return nil
}

func showNode(n model.Node) swarm.Node {
	d := n.Description
	out := swarm.Node{
		ID: string(n.ID), Meta: meta(n.Meta),
		Spec: swarm.NodeSpec{
			Annotations: annotations(n.Spec.Name, n.Spec.Labels), Role: swarm.NodeRole(n.Spec.Role.String()),
			Availability: swarm.NodeAvailability(n.Spec.Availability.String()),
		},
		Description: swarm.NodeDescription{
			Hostname: d.Hostname, Platform: swarm.Platform{OS: d.OS, Architecture: dockerspec.Machine(d.Arch)},
			Engine: swarm.EngineDescription{EngineVersion: d.Version, Plugins: nodeDrivers()},
			Resources: swarm.Resources{
				NanoCPUs: int64(d.Resources.NanoCPUs), MemoryBytes: int64(d.Resources.MemoryBytes),
			},
		},
		Status: swarm.NodeStatus{State: swarm.NodeState(n.Status.State.String()), Message: n.Status.Message},
	}
	if addr := dockerspec.NodeAddr(d); addr.IsValid() {
		out.Status.Addr = addr.String()
	}
	return out
}

func (c *call) updateNode() error {
	var d swarm.NodeSpec
	if _, err := c.decode(&d); err != nil {
		return err
	}
	n, _, err := c.pathNode()
	if err != nil {
		return err
	}
	role, roleErr := model.ParseRole(string(d.Role))
	availability, err := model.ParseAvailability(string(d.Availability))
	if err := cmp.Or(c.checkVersion(n.Meta, n.SpecUpdated), roleErr, err); err != nil {
		return err
	}
	err = c.ops.ChangeNode(c.ctx, string(n.ID), func(spec *model.NodeSpec) error {
		if !reflect.DeepEqual(*spec, n.Spec) {
			return errStale
		}
		*spec = model.NodeSpec{Name: d.Name, Labels: d.Labels, Role: role, Availability: availability}
		return nil
	})
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, nil)
}

func (c *call) removeNode() error {
	n, control, err := c.pathNode()
	if err != nil {
		return err
	}
	req := &pb.RemoveNodeRequest{Ref: string(n.ID), Force: c.flag("force")}
	if _, err := control.RemoveNode(c.ctx, req); err != nil {
		return err
	}
	return c.reply(http.StatusOK, nil)
}
