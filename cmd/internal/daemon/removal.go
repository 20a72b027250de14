package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// removedError ends a member that the managers have removed from the cluster. If replacedBy is set, the machine at that
// address has replaced it.
type removedError struct{ replacedBy string }

func (e removedError) Error() string {
	if e.replacedBy != "" {
		return fmt.Sprintf("another machine, at %s, uses this node's identity", e.replacedBy)
	}
	return "the managers have removed this node from the cluster"
}

// removal records the cluster that removed this node. It is kept until the node is in a cluster again.
type removal struct {
	Cluster model.ClusterID
	Node    model.NodeID
	Heard   time.Time
	By      string `json:",omitempty"` // address of the machine that has replaced this one
}

func (r removal) String() string {
	if r.By != "" {
		return fmt.Sprintf("another machine, at %s, uses this node's identity in cluster %s: is one a clone of the other? "+
			"This one heard of that at %s, and has ended the cluster's tasks", r.By, r.Cluster, r.Heard.UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("this node was removed from cluster %s; it heard of that at %s, and has ended the cluster's tasks",
		r.Cluster, r.Heard.UTC().Format(time.RFC3339))
}

func removalPath(dataDir string) string { return filepath.Join(dataDir, "removed.json") }

// loadRemoval returns nil if the node was not removed, or has joined a cluster since.
func loadRemoval(dataDir string) (*removal, error) {
	b, err := os.ReadFile(removalPath(dataDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r := &removal{}
	if err := json.Unmarshal(b, r); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", removalPath(dataDir), err)
	}
	return r, nil
}

func (r removal) save(dataDir string) error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return writeFileSync(removalPath(dataDir), b)
}

func (d *daemon) removal() *removal {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.removed
}

// forgetRemoval deletes the record of the removal. It is called if the node joins or creates a cluster, or if the user
// runs `cluster leave`.
func (d *daemon) forgetRemoval() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.removed = nil
	if err := os.Remove(removalPath(d.cfg.DataDir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("cannot delete the record that this node was removed", "err", err)
	}
}

// awaitMember returns the node's membership, or nil. If the membership has just ended, it waits until its tasks have
// ended, too.
func (d *daemon) awaitMember(ctx context.Context) (*member, error) {
	m := d.currentMember()
	if m == nil {
		return nil, nil
	}
	select {
	case <-m.ended:
	default:
		return m, nil
	}
	select {
	case <-m.dropped:
		return nil, nil
	case <-ctx.Done():
		return nil, status.Error(codes.Unavailable,
			"this node is still ending the tasks of the cluster that it was in: try again in a moment")
	}
}

// reportRemoval passes a manager's report that this node was removed to awaitRemoval. If replacedBy is set, the machine
// at that address has replaced the node.
func (m *member) reportRemoval(replacedBy string) {
	select {
	case m.removalReported <- replacedBy:
	default:
	}
}

// awaitRemoval returns a removedError once a manager reports that the node was removed, or nil when ctx ends. Managers
// that merely do not answer never cause that error.
func (m *member) awaitRemoval(ctx context.Context) error {
	for {
		var replacedBy string
		select {
		case <-ctx.Done():
			return nil
		case replacedBy = <-m.removalReported:
		}
		if m.hasQuorum(ctx) {
			m.log.Warn("a manager refuses this node, but this node's own manager is in a group with a quorum, to which the node belongs: "+
				"are there two clusters with one id?", "reason", removedError{replacedBy})
			continue
		}
		if ctx.Err() != nil { // the manager was stopped meanwhile
			return nil
		}
		return removedError{replacedBy}
	}
}

// hasQuorum reports whether this node's own manager has a quorum, and its cluster still lists the node.
func (m *member) hasQuorum(ctx context.Context) bool {
	mgr := m.manager.Load()
	if mgr == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if mgr.Linearize(ctx) != nil {
		return false
	}
	_, ok := mgr.View().Node(m.id.NodeID())
	return ok
}

// cleanUpAfterRemoval removes everything of the cluster from the host, after the managers have removed the node. It
// only returns an error if ctx has ended. The node then learns of its removal again at the next start.
func (d *daemon) cleanUpAfterRemoval(ctx context.Context, m *member, why removedError) error {
	r := removal{Cluster: m.id.ClusterID(), Node: m.id.NodeID(), Heard: time.Now(), By: why.replacedBy}
	m.log.Error("this node leaves its cluster: it ends the cluster's tasks, and gives up its ports and names",
		"reason", why, "cluster", r.Cluster)
	d.cleanupLock.Lock()
	defer d.cleanupLock.Unlock()
	for wait := time.Second; ; wait = min(2*wait, 30*time.Second) {
		err := m.removeFromHost(ctx, func() error { return r.save(d.cfg.DataDir) })
		if err == nil {
			break
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		m.log.Error("a removed node's tasks and networks are still there, trying again", "err", err)
		if !wake.Sleep(ctx, wait) {
			return ctx.Err()
		}
	}
	m.log.Info("removed everything of the cluster from this node: it can join again", "cluster", r.Cluster)
	d.mu.Lock()
	d.removed = &r
	d.mu.Unlock()
	return nil
}
