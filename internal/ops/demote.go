package ops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	demotionTimeout      = 10 * time.Second
	demotionPollInterval = 50 * time.Millisecond
)

// awaitDemotion waits until a demoted node has left the Raft group. n is the answer to the demotion. Only managers of
// older releases answer before that.
func awaitDemotion(ctx context.Context, control pb.ControlClient, name string, n *pb.Node) error {
	deadline := time.Now().Add(demotionTimeout)
	for n.GetRaftId() != 0 && n.GetSpec().GetRole() == pb.Role_ROLE_WORKER {
		if time.Now().After(deadline) {
			return fmt.Errorf("node %s is demoted, but the quorum still counts it: start the managers that are down, "+
				"and keep its daemon running until `swarmnet node ls` shows no manager status for it", name)
		}
		if !wake.Sleep(ctx, demotionPollInterval) {
			return ctx.Err()
		}
		current, err := control.GetNode(ctx, &pb.ObjectRef{Ref: n.GetId()})
		managerRuns := isBusy(err) || wire.ErrorInfoOf(err).Reason == wire.ReasonNoQuorum
		switch {
		case err == nil:
			n = current
		case !managerRuns: // it was the demoted one, and has stopped after its removal
			return ctx.Err()
		}
	}
	return nil
}

// SelfLast moves the references to the node whose daemon answers to the end. After its own demotion, that daemon takes
// no further commands for the cluster.
func (c Client) SelfLast(ctx context.Context, refs []string) []string {
	if len(refs) < 2 {
		return refs
	}
	self, err := c.ResolveSelf(ctx, "self")
	if err != nil { // a remote client
		return refs
	}
	var others, own []string
	for _, ref := range refs {
		n, _ := c.GetNode(ctx, ref) // the command itself reports the error
		if n.GetId() == self {
			own = append(own, ref)
		} else {
			others = append(others, ref)
		}
	}
	return slices.Concat(others, own)
}
