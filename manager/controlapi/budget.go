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
	pending int64              // growth by the commands that are being proposed
	sizes   map[revision]sizes // of the objects of the last State, because computing them takes long
}

// revision identifies one version of an object.
type revision struct {
	id      string
	updated uint64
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
	known := make(map[revision]sizes, len(b.sizes))
	before := need(v, b.sizes, known)
	b.sizes = known
	after := need(d.View(), known, nil)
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

// need returns the memory in bytes that a State needs once all its services have their tasks and a full history. It
// takes the sizes of objects from known if they are there, and notes them in seen unless that is nil.
func need(v *state.State, known, seen map[revision]sizes) int64 {
	sizeOf := func(id string, m swarmnet.Meta, compute func() sizes) sizes {
		key := revision{id, m.Updated}
		s, ok := known[key]
		if !ok {
			s = compute()
		}
		if seen != nil {
			seen[key] = s
		}
		return s
	}
	var bytes, tasks float64 // the product of replicas, history and size may not fit into an integer
	for n := range v.Nodes() {
		s := sizeOf(string(n.ID), n.Meta, func() sizes { return sizes{spec: labelsSize(n.Spec.Labels)} })
		bytes += float64(objectCost + s.spec)
	}
	for n := range v.Networks() {
		s := sizeOf(string(n.ID), n.Meta, func() sizes { return sizes{spec: size(wire.NetworkSpecToProto(n.Spec))} })
		bytes += float64(objectCost + specCopies*s.spec)
	}
	for secret := range v.Secrets() {
		s := sizeOf(string(secret.ID), secret.Meta, func() sizes { return sizes{spec: labelsSize(secret.Labels)} })
		bytes += float64(objectCost + s.spec + specCopies*int64(secret.Size()))
	}
	cluster, _ := v.Cluster()
	for svc := range v.Services() {
		s := sizeOf(string(svc.ID), svc.Meta, func() sizes { return serviceSizes(svc) })
		slots, perSlot := float64(slotsOf(v, svc)), 1+float64(cluster.Spec.TaskHistory)
		if attempts := svc.Spec.Task.Restart.MaxAttempts; attempts > 0 {
			perSlot = max(perSlot, 2+float64(attempts)) // ended tasks count the attempts
		}
		versions := 2 + min(slots, 1)*perSlot
		bytes += objectCost + versions*float64(s.spec) + slots*(perSlot*float64(s.perTask)+float64(s.perActive))
		tasks += slots * perSlot
	}
	others := max(float64(v.TaskCount())-tasks, 0) // sandboxes, and tasks that are being removed
	return int64(min(bytes+others*taskCost, 1<<60))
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
