package model

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// AnonymousVolumeLabel marks a volume whose name was generated.
const AnonymousVolumeLabel = "com.docker.volume.anonymous"

// VolumeReport is a node's report about one of its volumes.
type VolumeReport struct {
	Name    string
	Missing bool `json:",omitzero"` // its directory does not exist
	HasData bool `json:",omitzero"`
	Writing bool `json:",omitzero"` // a task or a sandbox may be writing to it
	// Writer is the slot or sandbox that last changed the volume, and Opened its start. Both may be unknown.
	Writer string    `json:",omitzero"`
	Opened time.Time `json:",omitzero"`
	// Written is the time of the last change to a file, or zero if that is unknown. It is not kept up to date while
	// Writing is set, so that a busy volume causes no reports.
	Written time.Time `json:",omitzero"`
	// Generation is that of the last decision that made this copy the current one, or 0. Left is that of the last
	// decision that put another in its place. The node stores both, so that restored managers learn of later decisions.
	Generation uint64 `json:",omitzero"`
	Left       uint64 `json:",omitzero"`
	// Branch tells separate volumes of one name apart. Each branch has one current copy. The main one is "".
	Branch string `json:",omitzero"`
	// Loss is set if the data has vanished without a command, as with a disk that is not mounted. Each loss has its own
	// number.
	Loss uint64 `json:",omitzero"`
	// Remote is set if the files are on a server, as with NFS.
	Remote bool `json:",omitzero"`
	// Imported is set if an import has brought the files, and no task has used them since.
	Imported bool `json:",omitzero"`
	// Pristine is set if it is an anonymous volume, and the node has found no data in it: its files are at most those
	// that an image gave it, or it is scratch space. Such a volume holds no task.
	Pristine bool `json:",omitzero"`
}

// LastDecision returns the generation of the last decision about the copy, or 0.
func (r VolumeReport) LastDecision() uint64 { return max(r.Generation, r.Left) }

// WithDecisionsOf returns the report with the decisions of another one.
func (r VolumeReport) WithDecisionsOf(o VolumeReport) VolumeReport {
	r.Generation = o.Generation
	r.Left = o.Left
	r.Branch = o.Branch
	return r
}

// VolumeCopy is the managers' record of a volume on one node. Volumes of the same name on several nodes are called
// copies, although nothing keeps them equal.
type VolumeCopy struct {
	ID   string // see VolumeCopyID
	Meta Meta
	Node NodeID
	VolumeReport
	// Outdated is set if a service has moved on to another copy. Only a release to this node makes it current again.
	Outdated bool
	// MovesTo is the node to which the copy is being moved. Meanwhile no task starts on it there or here. Move
	// identifies the attempt, and becomes the generation of the new copy.
	MovesTo NodeID `json:",omitzero"`
	Move    uint64 `json:",omitzero"`
	// Forgotten is the last Loss that a user has accepted.
	Forgotten uint64 `json:",omitzero"`
	// Restored is set if the record comes from a backup, until the node confirms it.
	Restored bool `json:",omitzero"`
}

// Recorded reports whether the managers have ever decided about the copy.
func (c VolumeCopy) Recorded() bool { return c.Generation != 0 || c.Outdated }

// Current reports whether the copy is the one that the services of its branch use.
func (c VolumeCopy) Current() bool { return c.Generation != 0 && !c.Outdated }

// Lost reports whether the copy's data has vanished, and no user has accepted that.
func (c VolumeCopy) Lost() bool { return c.Loss != 0 && c.Loss != c.Forgotten }

// VolumeCopyID returns the id of a volume on a node.
func VolumeCopyID(name string, node NodeID) string { return name + "@" + string(node) }

// MayHaveData also counts a service's first writes, which the node may not have reported.
func (r VolumeReport) MayHaveData() bool { return r.HasData || r.Writing && r.Generation != 0 }

// writeMargin stands in for the run time of an unknown writer.
const writeMargin = time.Minute

// Supersedes reports whether the copy was clearly written after another. If their writers ran at the same time, neither
// was, unless the managers have chosen only the one that was written last.
func (r VolumeReport) Supersedes(o VolumeReport) bool {
	switch {
	case o.Writing:
		return false
	case r.Generation != 0 && o.Generation == 0:
		return r.Writing || !r.Written.Before(o.Written)
	case o.Written.IsZero():
		return false
	case r.Opened.IsZero():
		return o.Generation == 0 && r.Written.After(o.Written.Add(writeMargin))
	}
	return r.Opened.After(o.Written)
}

// VolumeUse is a task's use of a volume on its node's disk.
type VolumeUse struct {
	Name   string
	Writes bool
	// Follows is set if the task goes to the node with the volume's data. Otherwise each node has its own volume.
	Follows bool
	// Tracked is set if the managers record which copy the task uses. Beyond Follows, they do so for the first slot of
	// several, because that one remains when the service is scaled down.
	Tracked bool
}

// LocalVolumes returns the named volumes that are stored on the task's node, once for each mount.
func (t TaskSpec) LocalVolumes() (uses []VolumeUse) {
	for _, m := range t.Mounts {
		if m.ofNode() {
			uses = append(uses, VolumeUse{Name: m.Source, Writes: !m.ReadOnly})
		}
	}
	return uses
}

// SpreadsVolumes reports whether the service keeps a volume on each of its nodes, unless the name depends on the slot.
func (s *ServiceSpec) SpreadsVolumes() bool {
	return s.Mode.PerNode() || s.Replicas > 1 && !s.Mode.IsJob()
}

// VolumesOn returns the LocalVolumes that a task of the service would have on a node. The names of those that it
// follows are the same for every node.
func (s *ServiceSpec) VolumesOn(t Task, n Node) []VolumeUse {
	uses := t.Spec.LocalVolumes()
	elsewhere, nextSlot := uses, uses
	if slices.ContainsFunc(uses, func(u VolumeUse) bool { return strings.Contains(u.Name, "{{") }) {
		expand := func(t Task, n Node) []VolumeUse {
			t.Node = n.ID
			return TaskSpec{Mounts: t.mountsOn(n, new(templateWork))}.LocalVolumes()
		}
		other, next := t, t
		other.ID += "-"
		next.Slot++
		uses, nextSlot = expand(t, n), expand(next, n)
		d := NodeDescription{Hostname: "x" + n.Description.Hostname, OS: "x", Arch: "x"}
		elsewhere = expand(other, Node{ID: n.ID + "-", Description: d})
	}
	for i, u := range uses {
		sameOnAllNodes := t.Slot != 0 && u == elsewhere[i]
		perNode := s.SpreadsVolumes() && u == nextSlot[i]
		uses[i].Follows = sameOnAllNodes && !perNode
		uses[i].Tracked = sameOnAllNodes && (!perNode || t.Slot == 1)
	}
	return uses
}

// NextTask returns the settings of the task that a slot would get now. The slot of a global service is 0.
func (s *Service) NextTask(slot uint32) Task {
	return Task{
		Service: s.ID, ServiceName: s.Spec.Name, ServiceLabels: s.Spec.Labels, Slot: slot, Spec: s.Spec.Task,
		Networks: s.Spec.Networks,
	}
}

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
	// LocalBinds are the sources of the writable bind mounts of the last task that has run, if it has reported
	// TaskStatus.LocalBinds.
	LocalBinds []string `json:",omitempty"`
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
	NodeLossDefault NodeLossAction = iota // wait if the task has data on its node, and otherwise replace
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
	// Implied means that no user has asked for Action: see ServiceSpec.WithLANDefaults.
	Implied bool `json:",omitempty"`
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

// OnNodeLoss returns the action for a lost node as far as the spec tells, which is never NodeLossDefault.
func (t TaskSpec) OnNodeLoss() NodeLossAction {
	switch {
	case t.NodeLoss.Action != NodeLossDefault:
		return t.NodeLoss.Action
	case slices.ContainsFunc(t.Mounts, Mount.ofNode):
		return NodeLossWait
	}
	return NodeLossReplace
}

// OnNodeLoss is TaskSpec.OnNodeLoss, but also knows which of the task's mounts have data.
func (t *Task) OnNodeLoss() NodeLossAction {
	switch {
	case t.Tied:
		return NodeLossWait
	case t.Untied:
		return NodeLossReplace
	}
	return t.Spec.OnNodeLoss()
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

// Pinned is TaskSpec.Pinned, but also knows which of the task's mounts have data.
func (t *Task) Pinned() bool { return t.Tied || (t.Spec.Pinned() && !t.Untied) }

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
	case t.Slot == 0 || t.OnNodeLoss() == NodeLossReplace:
		return fmt.Errorf("node %s is down", node)
	case t.OnNodeLoss() == NodeLossFence:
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
