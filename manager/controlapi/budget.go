package controlapi

import (
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// The budget limits the memory that the cluster's objects may need on a manager. The costs are measured peaks, with
// indexes, the copies of planners and garbage. All are in bytes; docs/limits.md has the formula.
const (
	taskCost     = 8 << 10
	activeCost   = 3 << 10 // in addition, for a task that has not ended
	endpointCost = 2 << 10
	objectCost   = 4 << 10 // a service, network, node or secret without its spec or content
	elementCost  = 48      // an element of a list or map, beyond its encoding
)

const (
	// specCopies is the number of copies of a spec while it is encoded, sent, decoded and stored by a node.
	specCopies = 4
	// specStep rounds the size of a spec up, so that a cluster above its budget can still get another image tag.
	specStep = 1 << 10 // bytes
)

// budget refuses commands that would take the cluster above its budget. It is no part of the replicated state, so
// that its formula can change without a feature level. limits.MaxTasks bounds what passes it.
type budget struct {
	mu      sync.Mutex
	pending int64 // growth by the commands that are being proposed
	ledger  ledger
}

// cost is the need of objects once all services have their tasks and a full history.
type cost struct{ bytes, tasks int64 }

// mostCost bounds each part of an object's cost, so that their sum fits into an integer.
const mostCost = 1 << 46

func (c cost) plus(o cost) cost  { return cost{c.bytes + o.bytes, c.tasks + o.tasks} }
func (c cost) minus(o cost) cost { return cost{c.bytes - o.bytes, c.tasks - o.tasks} }

// ledger has the cost of each object of a State, so that the next State costs only its changes.
type ledger struct {
	mark    state.Mark
	nodes   int    // on these two,
	history uint32 // the costs of services depend
	costs   map[state.Ref]cost
	sum     cost
}

// sizes are the variable parts of an object's cost, in bytes.
type sizes struct {
	spec      int64
	perTask   int64 // of a service: each task, also an ended one
	perActive int64 // of a service: in addition, each task that has not ended
}

// reserve returns an error if a command makes the cluster larger, and larger than its budget. Otherwise the caller must
// call done after the command has been applied or has failed.
func (b *budget) reserve(view func() *state.State, cmd state.Command) (done func(), err error) {
	switch cmd.(type) {
	case state.CreateService, state.UpdateService, state.CreateNetwork, state.UpdateNode, state.UpdateCluster,
		state.PutSecret:
	default:
		return func() {}, nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	v := view()
	d := state.NewDraft(v, time.Now())
	if !d.Do(cmd).Changed {
		return func() {}, nil // the state gives the reason
	}
	before, after := b.ledger.follow(v), b.ledger.foresee(d.View())
	growth := max(after-before, 0)
	cluster, _ := d.View().Cluster()
	if total, most := after+b.pending, int64(cluster.Spec.Budget()); growth > 0 && total > most {
		return nil, status.Errorf(codes.FailedPrecondition, "the cluster would need %d MiB of each manager's memory, "+
			"and its budget is %d MiB: use fewer replicas, smaller specs or a lower --task-history-limit, "+
			"or raise it with `swarmnet cluster update --memory-budget`", (total+1<<20-1)>>20, most>>20)
	}
	b.pending += growth
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.pending -= growth
	}, nil
}

// follow brings the ledger to a State, and returns the memory in bytes that it needs.
func (l *ledger) follow(v *state.State) int64 {
	refs, ok := l.changes(v)
	if !ok {
		cluster, _ := v.Cluster()
		*l = ledger{nodes: v.NodeCount(), history: cluster.Spec.TaskHistory, costs: map[state.Ref]cost{}}
		refs = costly(v)
	}
	for _, r := range refs {
		c := costOf(v, r)
		l.sum = l.sum.minus(l.costs[r]).plus(c)
		if delete(l.costs, r); c != (cost{}) {
			l.costs[r] = c
		}
	}
	l.mark = v.Mark()
	return need(v, l.sum)
}

// foresee is like follow, but leaves the ledger as it is.
func (l *ledger) foresee(v *state.State) int64 {
	refs, ok := l.changes(v)
	if !ok {
		return new(ledger).follow(v)
	}
	sum := l.sum
	for _, r := range refs {
		sum = sum.minus(l.costs[r]).plus(costOf(v, r))
	}
	return need(v, sum)
}

// changes returns the objects whose costs may be different in a State, or false if any may be.
func (l *ledger) changes(v *state.State) ([]state.Ref, bool) {
	if cluster, _ := v.Cluster(); v.NodeCount() != l.nodes || cluster.Spec.TaskHistory != l.history {
		return nil, false
	}
	return v.Since(l.mark)
}

// need adds the tasks that no slot accounts for: sandboxes, and tasks that are being removed.
func need(v *state.State, sum cost) int64 {
	return sum.bytes + max(int64(v.TaskCount())-sum.tasks, 0)*taskCost
}

// costly returns all objects that have a cost of their own.
func costly(v *state.State) (refs []state.Ref) {
	for n := range v.Shared().Nodes() {
		refs = append(refs, state.Ref{Kind: state.KindNode, ID: string(n.ID)})
	}
	for n := range v.Shared().Networks() {
		refs = append(refs, state.Ref{Kind: state.KindNetwork, ID: string(n.ID)})
	}
	for secret := range v.Secrets() {
		refs = append(refs, state.Ref{Kind: state.KindSecret, ID: string(secret.ID)})
	}
	for svc := range v.Shared().Services() {
		refs = append(refs, state.Ref{Kind: state.KindService, ID: string(svc.ID)})
	}
	return refs
}

// costOf returns the cost of an object. It is zero for one that does not exist.
func costOf(v *state.State, r state.Ref) cost {
	switch r.Kind {
	case state.KindNode:
		if n, ok := v.Node(swarmnet.NodeID(r.ID)); ok {
			return cost{bytes: objectCost + labelsSize(n.Spec.Labels)}
		}
	case state.KindNetwork:
		if n, ok := v.Network(swarmnet.NetworkID(r.ID)); ok {
			return cost{bytes: objectCost + specCopies*size(wire.NetworkSpecToProto(n.Spec))}
		}
	case state.KindSecret:
		if secret := v.Shared().Secret(swarmnet.SecretID(r.ID)); secret != nil {
			return cost{bytes: objectCost + labelsSize(secret.Labels) + specCopies*int64(secret.Size())}
		}
	case state.KindService:
		if svc, ok := v.Service(swarmnet.ServiceID(r.ID)); ok {
			return serviceCost(v, svc)
		}
	}
	return cost{}
}

// serviceCost computes with floats, because the product of replicas, history and size may not fit into an integer.
func serviceCost(v *state.State, svc swarmnet.Service) cost {
	cluster, _ := v.Cluster()
	s := serviceSizes(svc)
	slots, perSlot := float64(slotsOf(v, svc)), 1+float64(cluster.Spec.TaskHistory)
	if attempts := svc.Spec.Task.Restart.MaxAttempts; attempts > 0 {
		perSlot = max(perSlot, 2+float64(attempts)) // ended tasks count the attempts
	}
	versions := 2 + min(slots, 1)*perSlot
	bytes := objectCost + versions*float64(s.spec) + slots*(perSlot*float64(s.perTask)+float64(s.perActive))
	return cost{int64(min(bytes, mostCost)), int64(min(slots*perSlot, mostCost))}
}

// slotsOf returns the number of slots that a service may have. Every node may come to meet a global one's constraints.
func slotsOf(v *state.State, svc swarmnet.Service) int {
	switch {
	case svc.Removing || !svc.Spec.Mode.OwnsTasks():
		return 0
	case svc.Spec.Mode.PerNode():
		return v.NodeCount()
	}
	return int(svc.Spec.Replicas)
}

// serviceSizes takes the larger of the current and the previous spec, so that a rollback needs no check.
func serviceSizes(svc swarmnet.Service) (s sizes) {
	for _, spec := range []*swarmnet.ServiceSpec{&svc.Spec, svc.Previous} {
		if spec == nil {
			continue
		}
		m := wire.ServiceSpecToProto(*spec)
		endpoints, attachments := int64(len(spec.Networks)), int64(0)
		if state.PublishesIngress(*spec) {
			endpoints = max(endpoints, 1)
		}
		for _, a := range m.GetNetworks() {
			attachments += exactSize(a)
		}
		s.spec = max(s.spec, size(m))
		s.perTask = max(s.perTask, taskCost+attachments)
		s.perActive = max(s.perActive, activeCost+endpoints*endpointCost+specCopies*size(m))
	}
	return s
}

func labelsSize(labels map[string]string) int64 {
	return size(wire.NodeSpecToProto(swarmnet.NodeSpec{Labels: labels}))
}

// size returns the memory that a decoded message takes, in steps of specStep.
func size(m proto.Message) int64 { return (exactSize(m) + specStep - 1) / specStep * specStep }

func exactSize(m proto.Message) int64 {
	return int64(proto.Size(m) + elementCost*elements(m.ProtoReflect()))
}

// elements counts the elements of all lists and maps in a message.
func elements(m protoreflect.Message) (n int) {
	for f, v := range m.Range {
		switch {
		case f.IsMap():
			n += v.Map().Len()
		case f.IsList():
			n += v.List().Len()
			for i := 0; f.Message() != nil && i < v.List().Len(); i++ {
				n += elements(v.List().Get(i).Message())
			}
		case f.Message() != nil:
			n += elements(v.Message())
		}
	}
	return n
}
