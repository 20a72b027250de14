package volumeplacement

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// A restore has two steps for each volume. An import writes a backup into a copy on some node, and an activation makes
// that copy the current one. An activation waits until the node has all volumes of the same services (imported.go).

// maxRestoreTime is the time that a restore may take.
const maxRestoreTime = 24 * time.Hour

// Recent is one manager's memory of the restores that it has served: activations that wait, and removals of nodes. It
// is not replicated. Another manager may therefore ask the user to import a volume again, and knows only the id of a
// removed node. The zero value is ready for use.
type Recent struct {
	mu                 sync.Mutex
	waitingActivations map[string]time.Time // the time of each request, by the id of the copy
	removed            map[model.NodeID]removedNode
}

type removedNode struct {
	name              string
	lostAt, removedAt time.Time
}

// Expire forgets the steps that are older than a restore may take.
func (r *Recent) Expire(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.waitingActivations, func(_ string, at time.Time) bool { return now.Sub(at) > maxRestoreTime })
	maps.DeleteFunc(r.removed, func(_ model.NodeID, n removedNode) bool {
		return now.Sub(n.removedAt) > maxRestoreTime
	})
}

// AddActivation records that an activation waits for other volumes.
func (r *Recent) AddActivation(name string, node model.NodeID, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waitingActivations == nil {
		r.waitingActivations = map[string]time.Time{}
	}
	r.waitingActivations[model.VolumeCopyID(name, node)] = now
}

// EndActivations forgets completed activations, so that a later import does not count as activated.
func (r *Recent) EndActivations(names []string, node model.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range names {
		delete(r.waitingActivations, model.VolumeCopyID(name, node))
	}
}

// isActivationWaiting reports whether the activation of a copy waits for other volumes.
func (r *Recent) isActivationWaiting(c model.VolumeCopy) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, asked := r.waitingActivations[c.ID]
	return asked && c.Imported
}

// AddRemoval records a node as it was before its removal.
func (r *Recent) AddRemoval(n model.Node, now time.Time) {
	r.Expire(now)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.removed == nil {
		r.removed = map[model.NodeID]removedNode{}
	}
	lostAt := n.Status.Since
	if n.Status.State == model.NodeReady {
		lostAt = now
	}
	r.removed[n.ID] = removedNode{n.Name(), lostAt, now}
}

// WithNames adds the names of removed nodes to the sentences in messages of this package. Commands and lists in those
// messages still show only the ids.
func (r *Recent) WithNames(lines []string) (out []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, line := range lines {
		for id, n := range r.removed {
			short := model.ShortID(id)
			line = strings.ReplaceAll(line, removedPrefix+short, removedPrefix+n.name+" ("+short+")")
		}
		out = append(out, line)
	}
	return out
}

// activationAwaits reports whether the activation of another volume on a node waits for the named one. It looks at all
// volumes of the task and of the slots that share them. A volume that exists once per node does not count, because each
// replica has a copy of it.
func (vt volumeTask) activationAwaits(name string, on model.NodeID, r *Recent) bool {
	group := append([]volumeTask{vt}, vt.otherGroupMembers()...)
	data := slices.Concat(vt.copiesLeftBehind(group), vt.dataCopies())
	return slices.ContainsFunc(data, func(c *model.VolumeCopy) bool {
		there, _ := vt.state.Volume(c.Name, on)
		return c.Name != name && r.isActivationWaiting(there) && vt.spreadingService(c.Name) == nil
	})
}

// isReplacedByImport reports whether an earlier import on a node is meant to replace the copy c. It may instead be left
// from the rehearsal of a restore. So if c is lost, the import must be later than the loss, or a user must have asked
// to activate it.
func (vt volumeTask) isReplacedByImport(c *model.VolumeCopy, on model.NodeID, r *Recent) bool {
	there, _ := vt.state.Volume(c.Name, on)
	r.mu.Lock()
	removed, remembered := r.removed[c.Node]
	r.mu.Unlock()
	// The last write to the imported copy stands for the time of the import.
	switch n, exists := vt.state.Node(c.Node); {
	case !there.Imported:
		return false
	case r.isActivationWaiting(there):
		return true
	case !exists:
		return remembered && there.Written.After(removed.lostAt)
	case n.Status.State != model.NodeReady:
		return there.Written.After(n.Status.Since)
	case c.Lost(): // the last change of its record stands for the time of the loss
		return there.Written.After(c.Meta.UpdatedAt)
	}
	// Nothing is lost, so this is a planned switch to another node, and every import counts. That works even if a restart
	// of the manager has emptied r. And a mistake loses no data, because c is kept.
	return true
}
