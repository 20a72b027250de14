package controlapi

import (
	"maps"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// The budget limits the memory that the cluster's objects may need on a manager. The costs are measured peaks, with
// indexes, the copies of planners and garbage. All are in bytes; docs/reference/limits.md has the formula.
const (
	taskCost     = 8 << 10
	activeCost   = 3 << 10 // in addition, for a task that has not ended
	endpointCost = 2 << 10
	objectCost   = 4 << 10 // a service, network, node or secret without its spec or content
	slotCost     = 1 << 10 // the record of a slot with data or addresses, after its tasks were deleted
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
	nodes   int    // on these three,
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

// triedCommand has a state, and what a command makes of it. The zero value stands for a command that nobody has tried yet.
type triedCommand struct{ before, after *state.State }

// reserve returns an error if a command makes the cluster larger, and larger than its budget. Otherwise the caller must
// call done after the command has been applied or has failed.
func (b *budget) reserve(view func() *state.State, cmd state.Command, tried triedCommand) (done func(), err error) {
	if !mayGrow(view(), cmd) {
		return func() {}, nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	v := view()
	if tried.before != v {
		d := state.NewDraft(v, time.Now())
		if !d.Do(cmd).Changed {
			return func() {}, nil // the state gives the reason
		}
		tried = triedCommand{v, d.View()}
	}
	before, after := b.ledger.follow(v), b.ledger.foresee(tried.after)
	growth := max(after-before, 0)
	if growth > 0 {
		if err := checkBudget(tried.after, before, after+b.pending); err != nil {
			return nil, err
		}
	}
	b.pending += growth
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.pending -= growth
	}, nil
}

// mayGrow reports whether a command needs a trial. Trials run one at a time, and cost as much as the write itself.
func mayGrow(v *state.State, cmd state.Command) bool {
	switch cmd := cmd.(type) {
	case state.UpdateNode:
		n, ok := v.Node(cmd.ID)
		return !ok || labelsSize(cmd.Spec.Labels) > labelsSize(n.Spec.Labels)
	case state.CreateService, state.UpdateService, state.TakePorts, state.CreateNetwork, state.UpdateCluster, state.PutSecret:
		return true
	}
	return false
}

// checkBudget returns an error if the need of a trial State is above its budget. before is the need of the present one.
func checkBudget(trial *state.State, before, need int64) error {
	cluster, _ := trial.Cluster()
	most := limits.Budget(cluster, trial.Shared().Nodes(), uint64(before))
	if most == 0 || uint64(need) <= most {
		return nil
	}
	m := new(ledger).memory(trial)
	m.Need, m.Budget = uint64(need), most
	return status.Errorf(codes.FailedPrecondition, "the cluster would need %s: %s", m, limits.MemoryCure)
}

// Memory returns the cluster's present need and its budget.
func (s *Server) Memory() limits.Memory {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	return s.budget.ledger.memory(s.b.View())
}

// forTrial returns a copy of the ledger, so that a trial costs only its own changes.
func (b *budget) forTrial(view func() *state.State) ledger {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ledger.follow(view())
	l := b.ledger
	l.costs = maps.Clone(l.costs)
	return l
}

// memory is like follow, but also returns the budget and the largest service.
func (l *ledger) memory(v *state.State) limits.Memory {
	cluster, _ := v.Cluster()
	m := limits.Memory{Need: uint64(l.follow(v))}
	m.Budget = limits.Budget(cluster, v.Shared().Nodes(), m.Need)
	for svc := range v.Shared().Services() {
		if need := uint64(l.costs[state.Ref{Kind: state.KindService, ID: string(svc.ID)}].bytes); need > m.LargestNeed {
			m.Largest, m.LargestNeed = svc.Spec.Name, need
		}
	}
	return m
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
		delete(l.costs, r)
		if c != (cost{}) {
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
	cluster, _ := v.Cluster()
	if v.NodeCount() != l.nodes || cluster.Spec.TaskHistory != l.history {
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
		if n, ok := v.Node(model.NodeID(r.ID)); ok {
			return cost{bytes: objectCost + labelsSize(n.Spec.Labels)}
		}
	case state.KindNetwork:
		if n, ok := v.Network(model.NetworkID(r.ID)); ok {
			return cost{bytes: objectCost + specCopies*size(wire.NetworkSpecToProto(n.Spec))}
		}
	case state.KindSecret:
		if secret := v.Shared().Secret(model.SecretID(r.ID)); secret != nil {
			return cost{bytes: objectCost + labelsSize(secret.Labels) + specCopies*int64(secret.Size())}
		}
	case state.KindService:
		if svc, ok := v.Service(model.ServiceID(r.ID)); ok {
			return serviceCost(v, svc)
		}
	}
	return cost{}
}

// serviceCost computes with floats, because the product of replicas, history and size may not fit into an integer.
func serviceCost(v *state.State, svc model.Service) cost {
	cluster, _ := v.Cluster()
	s := serviceSizes(svc)
	slots := float64(slotsOf(v, svc))
	perSlot := 1 + float64(limits.History(cluster.Spec, svc.Spec.Task.Restart.MaxAttempts))
	versions := 2 + min(slots, 1)*perSlot
	bytes := objectCost + versions*float64(s.spec) + slots*(perSlot*float64(s.perTask)+float64(s.perActive))
	if svc.Spec.MaxConcurrent > 0 && (svc.Spec.Task.HasData() || svc.Spec.KeepAddresses) {
		bytes += (float64(svc.Spec.Replicas) - slots) * slotCost
	}
	return cost{int64(min(bytes, mostCost)), int64(min(slots*perSlot, mostCost))}
}

// slotsOf returns the number of a service's slots that may have tasks. Every node may come to meet the constraints of
// a global service.
func slotsOf(v *state.State, svc model.Service) int {
	switch {
	case svc.Removing || !svc.Spec.Mode.OwnsTasks():
		return 0
	case svc.Spec.Mode.PerNode():
		return v.NodeCount()
	case svc.Spec.MaxConcurrent > 0 && !limits.RetriesLater(svc.Spec.Task.Restart):
		return int(min(uint64(svc.Spec.Replicas), uint64(svc.Spec.MaxConcurrent)+limits.JobHistory))
	}
	return int(svc.Spec.Replicas)
}

// serviceSizes takes the larger of the current and the previous spec, so that a rollback needs no check.
func serviceSizes(svc model.Service) (s sizes) {
	for _, spec := range []*model.ServiceSpec{&svc.Spec, svc.Previous} {
		if spec == nil {
			continue
		}
		m := wire.ServiceSpecToProto(*spec)
		endpoints, attachments := int64(len(spec.Networks)), int64(0)
		if spec.PublishesIngress() {
			endpoints = max(endpoints, 1)
		}
		for _, a := range m.GetNetworks() {
			attachments += exactSize(a)
		}
		s.spec = max(s.spec, size(m))
		s.perTask = max(s.perTask, taskCost+attachments)
		sent := size(m)
		if spec.Task.Templates { // each task has its own results
			expanded := *spec
			sample := model.Task{ServiceName: spec.Name, ServiceLabels: spec.Labels, Spec: spec.Task, Slot: 1}
			expanded.Task = sample.SpecOn(model.Node{})
			sent = max(sent, size(wire.ServiceSpecToProto(expanded)))
		}
		s.perActive = max(s.perActive, activeCost+endpoints*endpointCost+specCopies*sent)
	}
	return s
}

// labelsSize is the size of a node's spec with these labels. It builds no message, because each update needs it.
func labelsSize(labels map[string]string) int64 {
	field := func(length int) int { return 1 + protowire.SizeBytes(length) }
	n := 4 // the role and the availability
	for key, value := range labels {
		n += elementCost + field(field(len(key))+field(len(value)))
	}
	return inSteps(int64(n))
}

// size returns the memory that a decoded message takes, in steps of specStep.
func size(m proto.Message) int64 { return inSteps(exactSize(m)) }

func inSteps(bytes int64) int64 { return (bytes + specStep - 1) / specStep * specStep }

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
