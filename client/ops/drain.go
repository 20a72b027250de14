package ops

import (
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Drain is what the drain of a node would do.
type Drain struct {
	Moves []*pb.TaskMove
	// Members name the members of clustered programs that are out. They are shown before the drain begins.
	Members []string
	// Notes name the runs and tasks that stop without a successor, and the data and the containers that stay behind.
	Notes []string
	// Interrupted names the services that are down while their only task moves.
	Interrupted []string

	ref, node string
	tasks     []model.Task
	noted     map[string]bool // the slots that have a note about their stop
}

// PreviewDrain tells what the drain of a node would do now.
func (c Client) PreviewDrain(ctx context.Context, ref string) (Drain, error) {
	n, err := c.GetNode(ctx, ref)
	if err != nil {
		return Drain{}, err
	}
	control, err := c.control(ctx)
	if err != nil {
		return Drain{}, err
	}
	d := Drain{ref: ref, node: n.GetId(), noted: map[string]bool{}}
	if ref == "self" {
		d.ref = d.node
	}
	d.Notes = c.standaloneNotes(ctx, model.NodeID(d.node))
	d.tasks, err = c.tasksLeft(ctx, d.node)
	if err != nil || len(d.tasks) == 0 {
		return d, err
	}
	preview, err := control.PreviewDrain(ctx, &pb.ObjectRef{Ref: d.node})
	if err != nil {
		return d, err
	}
	d.Moves = preview.GetMoves()
	d.Members = preview.GetNotes()
	specs := map[model.ServiceID]model.ServiceSpec{}
	for _, t := range d.tasks {
		if t.Spec.RunOf != nil {
			d.Notes = append(d.Notes, "run "+t.ServiceName+" stops unfinished, and is not started again")
			continue
		}
		if t.Slot == 0 {
			continue
		}
		spec, known := specs[t.Service]
		if !known { // if the service has gone, the task alone decides
			m, _ := control.GetService(ctx, &pb.ObjectRef{Ref: string(t.Service)})
			spec, _ = wire.ServiceSpecFromProto(m.GetSpec())
			specs[t.Service] = spec
		}
		if !t.Spec.HasData() {
			if !known && d.interrupts(t, spec) {
				d.Interrupted = append(d.Interrupted, spec.Name)
			}
			continue
		}
		if note := drainNote(t, d.ref); note != "" && !slices.Contains(d.Notes, note) {
			d.Notes = append(d.Notes, note)
			d.noted[t.SlotName()] = true
		}
	}
	for _, m := range d.Moves {
		passes := wire.CauseFromProto(m.GetCause()).Code == model.CausePassing
		if m.GetTo() == "" && !passes && !d.noted[m.GetSlot()] {
			d.Notes = append(d.Notes, stopNote(m.GetSlot(), m.GetObstacle()))
			d.noted[m.GetSlot()] = true
		}
	}
	return d, nil
}

// interrupts reports whether the move of a task takes its service down, which the order start-first would avoid.
func (d Drain) interrupts(t model.Task, service model.ServiceSpec) bool {
	moves := slices.ContainsFunc(d.Moves, func(m *pb.TaskMove) bool {
		return m.GetSlot() == t.SlotName() && m.GetTo() != ""
	})
	alone := service.Replicas == 1 && !service.Mode.IsJob()
	return moves && alone && service.Update.Order == model.StopFirst && !service.KeepsAddresses()
}

// tasksLeft returns the tasks of services on a node that have not ended.
func (c Client) tasksLeft(ctx context.Context, node string) ([]model.Task, error) {
	tasks, err := c.Tasks(ctx, TaskSource{Node: node})
	return slices.DeleteFunc(tasks, func(t model.Task) bool {
		return t.Standalone() || t.Status.State.Terminal()
	}), err
}

func stopNote(slot, obstacle string) string { return slot + " stops without a successor: " + obstacle }

// drainNote says what a drain means for the data of a task, or returns "".
func drainNote(t model.Task, node string) string {
	if !t.Pinned() {
		return ""
	}
	note := t.WaitsFor(node, "until you make it active again")
	if uses := t.SpecOn(model.Node{}).LocalVolumes(); uses != nil && !t.Tied {
		note += ", and `swarmnet volume move " + uses[0].Name + " NODE` with its data"
	}
	return note
}
