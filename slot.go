package swarmnet

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Slot has what one slot of a replicated service keeps from one task to the next. It exists only if the tasks have data
// on their node, or keep their addresses. It outlasts scaling down, and goes with its service.
type Slot struct {
	ID      string // see SlotID
	Meta    Meta
	Service ServiceID
	Number  uint32
	// Node has the slot's data. If it is empty, the next task may run anywhere.
	Node NodeID
	// Used is set if Node may have data of the slot. Until then, a task that the node rejects frees the slot.
	Used bool
	// Addrs are the addresses of the last task, until the next one takes them.
	Addrs []SlotAddr
	// Writes are the volumes on Node that the last task may change, and Reads its other ones. A job has only Reads,
	// because it follows the data of other services.
	Writes, Reads []string
	// Released is set from a release until the next task has a node.
	Released bool
	// Carried is set if the slot has come to Node with another one, whose volumes it shares.
	Carried bool
}

// AwaitsAddresses is the message of a task that gets the addresses of its predecessor when that has ended.
const AwaitsAddresses = "waiting for the addresses of the task before it"

// SlotAddr is an address that a slot holds.
type SlotAddr struct {
	Network NetworkID
	Addr    netip.Prefix
}

// SlotID returns the id of a slot.
func SlotID(service ServiceID, number uint32) string { return fmt.Sprintf("%s.%d", service, number) }

// NodeLossAction determines what happens to a task whose node is down.
type NodeLossAction uint8

const (
	NodeLossDefault NodeLossAction = iota // wait if the task has a volume of its node, and otherwise replace
	NodeLossReplace                       // start a successor elsewhere, although the task may still run
	NodeLossWait                          // wait for the node
	NodeLossFence                         // the task stops by itself, and is replaced after that
)

// These are the default and the least value of NodeLossPolicy.FenceAfter.
const (
	DefaultFenceAfter = 30 * time.Second
	MinFenceAfter     = 5 * time.Second
)

// NodeLossPolicy has the settings for the loss of a task's node.
type NodeLossPolicy struct {
	Action NodeLossAction
	// FenceAfter is the time without managers after which the task stops by itself. Only NodeLossFence has it.
	FenceAfter time.Duration
}

func (p NodeLossPolicy) validate() error {
	switch {
	case p.Action > NodeLossFence:
		return fmt.Errorf("the action %s for a lost node does not exist: replace, wait and fence do", p.Action)
	case p.Action != NodeLossFence && p.FenceAfter != 0:
		return errors.New("only a fenced task stops by itself: add --on-node-loss fence, or leave --fence-after out")
	case p.Action == NodeLossFence && (p.FenceAfter < MinFenceAfter || p.FenceAfter > 24*time.Hour):
		return fmt.Errorf("a task cannot be fenced after %s: %s to 24h is possible", p.FenceAfter, MinFenceAfter)
	}
	return nil
}

// OnNodeLoss returns the action for a lost node, which is never NodeLossDefault.
func (t TaskSpec) OnNodeLoss() NodeLossAction {
	switch {
	case t.NodeLoss.Action != NodeLossDefault:
		return t.NodeLoss.Action
	case slices.ContainsFunc(t.Mounts, Mount.ofNode):
		return NodeLossWait
	}
	return NodeLossReplace
}

// lasting reports whether m is a volume whose files outlast its task and a reboot.
func (m Mount) lasting() bool {
	return m.Type == MountVolume && !m.Unnamed() && (m.Volume == nil || m.Volume.Type != "tmpfs")
}

// ofNode reports whether m is a lasting volume whose files only its node has.
func (m Mount) ofNode() bool { return m.lasting() && !m.Volume.Remote() }

// HasData reports whether the task has a volume of its node, or may write to a bind mount or a volume on a server. Its
// slot keeps its node while that is usable.
func (t TaskSpec) HasData() bool {
	return slices.ContainsFunc(t.Mounts, func(m Mount) bool {
		return m.ofNode() || (m.lasting() || m.Type == MountBind) && !m.ReadOnly
	})
}

// Pinned reports whether the task's slot keeps its node even if that is not usable.
func (t TaskSpec) Pinned() bool { return t.HasData() && t.OnNodeLoss() == NodeLossWait }

// WritableVolumes returns the names of the lasting volumes that the task may change.
func (t TaskSpec) WritableVolumes() (names []string) {
	for _, m := range t.Mounts {
		if m.lasting() && !m.ReadOnly {
			names = append(names, m.Source)
		}
	}
	return names
}

// SlotName returns SERVICE.SLOT.
func (t Task) SlotName() string { return fmt.Sprintf("%s.%d", t.ServiceName, t.Slot) }

// WhyLost returns the message of LostError.
func (t Task) WhyLost(node string) string { return t.LostError(node).Error() }

// LostError explains what happens to a task whose node is down.
func (t Task) LostError(node string) error {
	switch {
	case t.Slot == 0 || t.Spec.OnNodeLoss() == NodeLossReplace:
		return fmt.Errorf("node %s is down", node)
	case t.Spec.OnNodeLoss() == NodeLossFence:
		return fmt.Errorf("node %s is down: the task is replaced after %s and its grace period",
			node, t.Spec.NodeLoss.FenceAfter)
	}
	return t.WaitError(node, "it is down")
}

// WaitsFor returns the message of WaitError.
func (t Task) WaitsFor(node, why string) string { return t.WaitError(node, why).Error() }

// WaitError says that a task's slot waits for a node, and names the command that ends the wait.
func (t Task) WaitError(node, why string) error {
	c, what, how := CauseAwaitsNode.Of(t.SlotName()), "node", "elsewhere"
	if t.Spec.HasData() {
		what, how = "its data on node", "empty elsewhere"
	}
	c.Advice = "`swarmnet service release " + c.Subject + "` lets it start " + how
	return c.Errorf("%s waits for %s %s (%s): %s", c.Subject, what, node, why, c.Advice)
}

// WaitingSlot returns the name of the slot in a message of WaitsFor, or false for another message.
//
// Deprecated: Use Cause.SlotWaits.
func WaitingSlot(message string) (string, bool) {
	c := Cause{}.OrFrom(message)
	return c.Subject, c.SlotWaits()
}
