package ops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/binds"
	"github.com/swarmnet/swarmnet/internal/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// drainPeriod is the interval between two checks of a drained node. Each check reads all its tasks.
const drainPeriod = 200 * time.Millisecond

// FollowDrain names the slots that wait for a node that was just drained. If wait is set, it returns when the tasks of
// services have stopped there. It returns an error if the node is down with tasks that are waited for.
func (c Client) FollowDrain(ctx context.Context, ref string, wait bool, w Waiting) error {
	control, err := c.control(ctx)
	if err == nil {
		ref, err = c.ResolveSelf(ctx, ref)
	}
	if err != nil {
		return err
	}
	told := map[string]bool{}
	for {
		n, err := control.GetNode(ctx, &pb.ObjectRef{Ref: ref})
		if err != nil {
			return err
		}
		tasks, err := c.Tasks(ctx, TaskSource{Node: n.GetId()})
		if err != nil {
			return err
		}
		for _, t := range tasks {
			// A task that has just been stopped for the drain counts, too.
			ours := !t.Status.State.Terminal() || t.Meta.Updated >= n.GetSpecUpdated()
			if !ours || t.Slot == 0 || !t.Spec.HasData() || told[t.SlotName()] {
				continue
			}
			told[t.SlotName()] = true
			// If the service has gone, the task alone decides.
			m, _ := control.GetService(ctx, &pb.ObjectRef{Ref: string(t.Service)})
			spec, _ := wire.ServiceSpecFromProto(m.GetSpec())
			if note := drainNote(t, spec, ref); note != "" {
				w.Note(note)
			}
		}
		tasks = slices.DeleteFunc(tasks, func(t swarmnet.Task) bool {
			return t.Standalone() || t.Status.State.Terminal()
		})
		down := n.GetStatus().GetState() == pb.NodeState_NODE_STATE_DOWN
		switch {
		case !wait:
			return nil
		case len(tasks) == 0:
			w.End("node " + ref + " is empty")
			return nil
		case down && slices.ContainsFunc(tasks, waitedFor):
			return fmt.Errorf("node %s is down, and its tasks may still run: they stop when it returns", ref)
		}
		w.Show(fmt.Sprintf("tasks left on %s: %d", ref, len(tasks)))
		if !wake.Sleep(ctx, drainPeriod) {
			return ctx.Err()
		}
	}
}

// drainNote says what a drain means for the data of a task, or returns "".
func drainNote(t swarmnet.Task, service swarmnet.ServiceSpec, node string) string {
	if loose := binds.Loose(service); loose != nil {
		return fmt.Sprintf("if %s starts on another node, its data in %s stays behind on %s, "+
			"unless that is shared storage", t.SlotName(), strings.Join(loose, ", "), node)
	}
	bound := binds.Node(service) != "" // its constraint allows no move
	if !t.Spec.Pinned() && !bound {
		return ""
	}
	note := t.WaitsFor(node, "its availability is drain")
	if uses := t.SpecOn(swarmnet.Node{}).LocalVolumes(); uses != nil && !bound {
		note += ", and `swarmnet volume move " + uses[0].Name + " NODE` with its data"
	}
	return note
}

func waitedFor(t swarmnet.Task) bool {
	return t.Slot != 0 && t.Spec.OnNodeLoss() == swarmnet.NodeLossWait
}
