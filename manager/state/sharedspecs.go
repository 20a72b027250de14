package state

import (
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// sharedSpecs lets a snapshot store each task spec only once. The writer and the reader visit the tasks in the same
// order. From SlotLevel on, a task that is stored without a spec has that of its original: the first task with the same
// service and spec version. The original of that first task is the service. At any level, tasks that are read share the
// memory of equal specs.
type sharedSpecs struct {
	s     *State
	first map[specVersion]*model.Task
}

type specVersion struct {
	service model.ServiceID
	version uint64
}

func newSharedSpecs(s *State) sharedSpecs {
	return sharedSpecs{s, map[specVersion]*model.Task{}}
}

// modelFor returns the task from which m takes a missing spec, or nil.
func (p sharedSpecs) modelFor(m *pb.Task) *model.Task {
	id := model.ServiceID(m.GetService())
	if t := p.first[specVersion{id, m.GetSpecVersion()}]; t != nil {
		return t
	}
	if v, ok := p.s.Service(id); ok {
		return &model.Task{Spec: v.Spec.Task, Networks: v.Spec.Networks, Ports: v.Ports}
	}
	return nil
}

// visitTask returns the stored task of m, and notes it as a original if it is the first of its spec version.
func (p sharedSpecs) visitTask(m *pb.Task) *model.Task {
	it, _ := p.s.tasks.get(m.GetId())
	if key := (specVersion{it.v.Service, it.v.SpecVersion}); key.service != "" && p.first[key] == nil {
		p.first[key] = &it.v
	}
	return &it.v
}

// omitSpec clears the spec of a task that is being written, if the reader can complete it.
func (p sharedSpecs) omitSpec(m *pb.Task) {
	original := p.modelFor(m)
	if t := p.visitTask(m); original != nil && p.s.Level() >= model.SlotLevel && reflect.DeepEqual(&t.Spec, &original.Spec) {
		m.Spec = nil
	}
}

// loadTask completes a task that was read, and calls store to add it to the State.
func (p sharedSpecs) loadTask(m *pb.Task, store func() error) error {
	original := p.modelFor(m)
	if original != nil && m.Spec == nil {
		m.Spec = wire.TaskSpecToProto(original.Spec) // the hash covers the whole task
	}
	if err := store(); err != nil {
		return err
	}
	t := p.visitTask(m)
	if original == nil {
		return nil
	}
	if reflect.DeepEqual(&t.Spec, &original.Spec) {
		t.Spec = original.Spec
	}
	if reflect.DeepEqual(t.Networks, original.Networks) {
		t.Networks = original.Networks
	}
	if v, _ := p.s.Service(t.Service); len(t.Ports) > 0 && slices.Equal(t.Ports, v.Ports) {
		t.Ports = v.Ports
	} else if len(t.Ports) > 0 && slices.Equal(t.Ports, original.Ports) {
		t.Ports = original.Ports
	}
	return nil
}
