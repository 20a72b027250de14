package client

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/backends"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Backend is a task that should get traffic.
type Backend struct {
	Task model.TaskID
	Node string // name of the task's node
	// Addrs has the task's IP addresses by the name of their network, IPv4 first.
	Addrs map[string][]netip.Addr
	// HostPorts are the task's ports in host mode. Unless one has a HostIP, clients reach it at NodeAddr.
	HostPorts []model.PortSpec
	NodeAddr  netip.Addr
}

// readPause is the shortest time between two reads, which then take in a burst of events at once.
const readPause = 100 * time.Millisecond

// WatchBackends calls f with the tasks of a service that should get traffic, ordered by id: at once, and after each
// change. These are its running and healthy tasks on live nodes. If it has none, they are the tasks that may still
// answer, by the rule in docs/reference/api-clients.md.
//
// If a manager fails, WatchBackends continues with another one. While none has a quorum, it waits, and the last list
// stays valid. It returns when ctx ends or f returns an error. If the service does not exist or is removed, f gets an
// empty list, and the error has the code NOT_FOUND.
func (c *Client) WatchBackends(ctx context.Context, service string, f func([]Backend) error) error {
	var last []Backend
	for called := false; ; {
		r, err := c.readBackends(ctx, service)
		isRemoved := status.Code(err) == codes.NotFound
		isNew := !called || !reflect.DeepEqual(r.backends, last)
		if (err == nil || isRemoved) && isNew {
			if err := f(cloneBackends(r.backends)); err != nil {
				return err
			}
			last = r.backends
			called = true
		}
		if err == nil {
			service = r.service // another service may get its name
			err = c.awaitChange(ctx, r)
		}
		if err != nil && !c.isTemporary(err) && ctx.Err() == nil {
			return err
		}
		if !wake.Sleep(ctx, readPause) {
			return ctx.Err()
		}
	}
}

// reading has a service's backends, and the objects that they depend on.
type reading struct {
	backends []Backend
	service  string
	revision uint64          // no list is older
	objects  map[string]bool // ids of the service, and of its running tasks with their nodes and endpoints
}

func (c *Client) readBackends(ctx context.Context, service string) (reading, error) {
	s, err := c.GetService(ctx, &pb.ObjectRef{Ref: service})
	if err != nil {
		return reading{}, err
	}
	running := []pb.TaskState{pb.TaskState_TASK_STATE_RUNNING}
	taskList, err := c.ListTasks(ctx, &pb.ListTasksRequest{Service: s.GetId(), States: running})
	if err != nil {
		return reading{}, err
	}
	tasks, taskErr := ordered.Convert(taskList.GetTasks(), wire.TaskFromProto)
	endpoints, endpointErr := ordered.Convert(taskList.GetEndpoints(), wire.EndpointFromProto)
	if err := cmp.Or(taskErr, endpointErr); err != nil {
		return reading{}, err
	}
	r := reading{service: s.GetId(), revision: taskList.GetRevision(), objects: map[string]bool{s.GetId(): true}}
	for _, t := range tasks {
		r.objects[string(t.ID)] = true
		r.objects[string(t.Node)] = true
	}
	for _, e := range endpoints {
		r.objects[string(e.ID)] = true
	}
	nodes, err := c.nodesOf(ctx, tasks)
	if err != nil {
		return reading{}, err
	}
	addrs, err := c.addrsByTask(ctx, endpoints)
	if err != nil {
		return reading{}, err
	}
	r.backends = chooseBackends(tasks, nodes, addrs)
	return r, nil
}

func (c *Client) nodesOf(ctx context.Context, tasks []model.Task) ([]model.Node, error) {
	if len(tasks) == 0 { // an empty filter selects all nodes
		return nil, nil
	}
	var ids []string
	for _, t := range tasks {
		ids = append(ids, string(t.Node))
	}
	slices.Sort(ids)
	list, err := c.ListNodes(ctx, &pb.ListNodesRequest{IdPrefixes: slices.Compact(ids)})
	if err != nil {
		return nil, err
	}
	return ordered.Convert(list.GetNodes(), wire.NodeFromProto)
}

// taskAddrs has Backend.Addrs for each task.
type taskAddrs map[model.TaskID]map[string][]netip.Addr

func (c *Client) addrsByTask(ctx context.Context, endpoints []model.Endpoint) (taskAddrs, error) {
	if len(endpoints) == 0 {
		return nil, nil
	}
	var ids []string
	for _, e := range endpoints {
		ids = append(ids, string(e.Network))
	}
	slices.Sort(ids)
	list, err := c.ListNetworks(ctx, &pb.ListNetworksRequest{IdPrefixes: slices.Compact(ids)})
	if err != nil {
		return nil, err
	}
	names := map[model.NetworkID]string{}
	for _, n := range list.GetNetworks() {
		names[model.NetworkID(n.GetId())] = n.GetSpec().GetName()
	}
	out := taskAddrs{}
	for _, e := range endpoints {
		if out[e.Task] == nil {
			out[e.Task] = map[string][]netip.Addr{}
		}
		isMissing := func(a netip.Addr) bool { return !a.IsValid() }
		out[e.Task][names[e.Network]] = slices.DeleteFunc([]netip.Addr{e.Addr(false), e.Addr(true)}, isMissing)
	}
	return out, nil
}

func chooseBackends(tasks []model.Task, nodes []model.Node, addrs taskAddrs) []Backend {
	choice := backends.NewChoice(nodes)
	choice.Add(tasks...)
	nodeByID := map[model.NodeID]model.Node{}
	for _, n := range nodes {
		nodeByID[n.ID] = n
	}
	onMesh := func(p model.PortSpec) bool { return p.Mode != model.PublishHost }
	var out []Backend
	for _, t := range tasks {
		if n, exists := nodeByID[t.Node]; exists && choice.Includes(t) {
			out = append(out, Backend{
				Task: t.ID, Node: n.Name(), Addrs: addrs[t.ID],
				HostPorts: slices.DeleteFunc(t.Ports, onMesh), NodeAddr: n.Description.VTEP,
			})
		}
	}
	slices.SortFunc(out, func(a, b Backend) int { return cmp.Compare(a.Task, b.Task) })
	return out
}

// cloneBackends returns a copy that the caller of WatchBackends may change.
func cloneBackends(list []Backend) []Backend {
	out := slices.Clone(list)
	for i, b := range list {
		out[i].HostPorts = slices.Clone(b.HostPorts)
		out[i].Addrs = map[string][]netip.Addr{}
		for network, addrs := range b.Addrs {
			out[i].Addrs[network] = slices.Clone(addrs)
		}
	}
	return out
}

var errChanged = errors.New("the backends may have changed")

// awaitChange returns nil when the backends must be read again.
func (c *Client) awaitChange(ctx context.Context, r reading) error {
	err := c.Watch(ctx, &pb.EventsRequest{Since: r.revision, Objects: true}, func(e *pb.Event) error {
		if r.dependsOn(e) {
			return errChanged
		}
		return nil
	})
	missedEvents := status.Code(err) == codes.OutOfRange
	if errors.Is(err, errChanged) || missedEvents || ctx.Err() != nil {
		return nil
	}
	return err
}

// dependsOn reports whether an event may change the backends.
func (r reading) dependsOn(e *pb.Event) bool {
	t := e.GetTask()
	isRunning := t.GetStatus().GetState() == pb.TaskState_TASK_STATE_RUNNING
	joins := isRunning && cmp.Or(t.GetMember(), t.GetService()) == r.service
	return joins || r.objects[e.GetId()] || r.objects[e.GetEndpoint().GetTask()]
}
