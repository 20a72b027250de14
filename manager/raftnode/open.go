package raftnode

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/swarmnet/swarmnet/manager/raftnode/seal"
	"github.com/swarmnet/swarmnet/manager/raftnode/snap"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/manager/raftnode/wal"
)

// Open reads the data on the disk and restores the state machine from it. Run must follow. If the directory is empty,
// Open creates a new group if Bootstrap is set. Otherwise the node waits until a leader contacts it.
func Open(cfg Config) (*Node, error) {
	cfg.defaults()
	if cfg.ID == 0 || cfg.FS == nil || cfg.Dir == "" || cfg.StateMachine == nil || cfg.Transport == nil {
		return nil, errors.New("raftnode: ID, FS, Dir, StateMachine and Transport must be given")
	}
	if len(cfg.Key) != seal.KeySize {
		return nil, fmt.Errorf("raftnode: the key has %d bytes: it must have %d", len(cfg.Key), seal.KeySize)
	}
	if err := cfg.FS.MkdirAll(cfg.Dir); err != nil {
		return nil, fmt.Errorf("raftnode: make %s: %w", cfg.Dir, err)
	}
	lock, err := cfg.FS.Lock(path.Join(cfg.Dir, "lock"))
	if err != nil {
		return nil, fmt.Errorf("raftnode: %w; stop the other one first", err)
	}
	n, err := open(cfg)
	if err != nil {
		lock.Close()
		return nil, withAdvice(cfg.Dir, err)
	}
	n.lock = lock
	return n, nil
}

func open(cfg Config) (*Node, error) {
	if err := quarantined(cfg); err != nil {
		return nil, err
	}
	id := seal.Identity{Cluster: cfg.ClusterID, Member: cfg.ID}
	log, rec, err := wal.Open(wal.Config{FS: cfg.FS, Dir: path.Join(cfg.Dir, "log"), Key: cfg.Key, ID: id, SegmentSize: cfg.SegmentSize})
	if err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, wal: log, leaderLost: time.Now(),
		changes: make(chan LeaderChange, 1), moved: make(chan struct{}), work: make(chan struct{}, 1), sleepShortened: make(chan struct{}, 1),
		appends: newQueue[appendJob](), applies: newQueue[applyJob](), images: newQueue[imageJob](),
	}
	if cfg.MustExist && rec.Last() == 0 && rec.Hard == (wal.HardState{}) {
		err = fmt.Errorf("%w: its log is gone", ErrQuarantined)
	} else {
		err = n.load(rec, id)
	}
	if err != nil {
		log.Close()
		return nil, err
	}
	return n, nil
}

// load restores the state machine and creates the core.
func (n *Node) load(rec *wal.Recovered, id seal.Identity) (err error) {
	var newest uint64
	if k := len(rec.Snapshots); k > 0 {
		newest = rec.Snapshots[k-1].Index
	}
	if n.snaps, err = snap.Open(snap.Config{FS: n.cfg.FS, Dir: n.snapDir(), Key: n.cfg.Key, ID: id}, newest); err != nil {
		return err
	}
	if rec.Torn > 0 {
		n.cfg.Logger.Warn("removed an unfinished write from the end of the raft log", "bytes", rec.Torn)
	}
	meta, err := n.restoreNewest(rec)
	if err != nil {
		return err
	}
	table, err := decodeMembers(meta.Members)
	if err != nil {
		return err
	}
	if n.cfg.Bootstrap && rec.Last() == 0 && rec.Hard == (wal.HardState{}) {
		if err := n.bootstrap(rec); err != nil {
			return err
		}
	}
	n.storage = newStorage(rec, meta)
	if n.core, err = newCore(&n.cfg, n.storage, table); err != nil {
		return err
	}
	n.core.full = n.wal.Full()
	n.core.campaignAlone()
	return nil
}

// restoreNewest restores the state machine from the newest readable snapshot. It uses the older snapshot only if the
// log contains all entries since then.
func (n *Node) restoreNewest(rec *wal.Recovered) (snap.Meta, error) {
	var failed error
	for i, p := range slices.Backward(rec.Snapshots) {
		reaches := i == len(rec.Snapshots)-1 || len(rec.Entries) > 0 && rec.Entries[0].GetIndex() <= p.Index+1
		if !reaches {
			break
		}
		meta, err := n.restore(p)
		if err == nil {
			return meta, nil
		}
		n.cfg.Logger.Error("cannot read a raft snapshot", "index", p.Index, "err", err)
		failed = errors.Join(failed, err)
	}
	if errors.Is(failed, ErrUnreadable) {
		return snap.Meta{}, failed
	}
	if failed != nil {
		return snap.Meta{}, fmt.Errorf("%w: %w", ErrQuarantined, failed)
	}
	return snap.Meta{}, nil
}

// restore restores the state machine from one snapshot.
func (n *Node) restore(p wal.Pointer) (snap.Meta, error) {
	r, err := n.snaps.Read(p.Index, p.Term)
	if err != nil {
		return snap.Meta{}, err
	}
	defer r.Close()
	if err := n.cfg.StateMachine.Restore(r); err != nil {
		return snap.Meta{}, fmt.Errorf("restore the snapshot at %d: %w", p.Index, err)
	}
	// The digest is at the end of the file. Read up to it, in case the state machine has not.
	if err := drain(r); err != nil {
		return snap.Meta{}, err
	}
	return r.Meta, nil
}

// bootstrap writes the log of a new group. It has one committed entry, which makes this node the first voter.
func (n *Node) bootstrap(rec *wal.Recovered) error {
	p, err := newChange(pb.ConfChangeAddNode, Peer{ID: n.cfg.ID, NodeID: n.cfg.NodeID, Addr: n.cfg.Addr})
	if err != nil {
		return err
	}
	one := uint64(1)
	rec.Entries = []*pb.Entry{{Type: p.typ.Enum(), Term: &one, Index: &one, Data: p.data}}
	rec.Hard = wal.HardState{Term: 1, Commit: 1}
	return n.wal.Append(wal.Batch{Hard: &rec.Hard, Entries: rec.Entries}, true)
}

const quarantineFile = "quarantined"

func quarantined(cfg Config) error {
	why, err := vfs.ReadFile(cfg.FS, path.Join(cfg.Dir, quarantineFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("%w: %s", ErrQuarantined, why)
}

// Quarantine stops the node permanently. It stores the reason, so that later runs do not take part either.
func (n *Node) Quarantine(why string) error {
	n.stop(n.quarantineError(why))
	name := path.Join(n.cfg.Dir, quarantineFile)
	f, err := n.cfg.FS.Create(name)
	if err != nil {
		return fmt.Errorf("raftnode: quarantine: %w", err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte(why), 0); err != nil {
		return fmt.Errorf("raftnode: quarantine: %w", err)
	}
	if err := errors.Join(f.Sync(), n.cfg.FS.SyncDir(n.cfg.Dir)); err != nil {
		return fmt.Errorf("raftnode: quarantine: %w", err)
	}
	return nil
}

// quarantine is Quarantine for the node's own goroutines. It always returns an error, which ends them.
func (n *Node) quarantine(why string) error {
	return errors.Join(n.quarantineError(why), n.Quarantine(why))
}

func (n *Node) quarantineError(why string) error {
	return withAdvice(n.cfg.Dir, fmt.Errorf("%w: %s", ErrQuarantined, why))
}
