package hostpath

import (
	"cmp"
	"os"
	"syscall"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Find answers FindPaths.
func (w *Watcher) Find(req *pb.FindPathsRequest) *pb.NodePaths {
	if err := hang.Check(pathTimeout, req.GetPaths()...); err != nil {
		return &pb.NodePaths{Error: err.Error()}
	}
	out, mounts := &pb.NodePaths{}, newMountTable()
	for _, path := range req.GetPaths() {
		if err := w.prepare(req, path); err != nil {
			return &pb.NodePaths{Error: err.Error()}
		}
		r := w.examine(path, false, withoutRest, mounts, sendIfChanged)
		details := &pb.PathDetails{
			Special: r.State == model.BindSpecial, Storage: r.Storage, Remote: r.Remote, LeftFor: r.LeftFor,
			OnlyPlaceholders: hasOnlyPlaceholders(path),
		}
		if !r.Chosen.IsZero() {
			details.Chosen = timestamppb.New(r.Chosen)
		}
		out.States = append(out.States, pathStates[State(path)])
		out.Details = append(out.Details, details)
	}
	return out
}

var pathStates = map[model.BindState]pb.PathState{
	model.BindMissing: pb.PathState_PATH_STATE_MISSING,
	model.BindEmpty:   pb.PathState_PATH_STATE_EMPTY,
	model.BindFilled:  pb.PathState_PATH_STATE_PRESENT,
	model.BindSpecial: pb.PathState_PATH_STATE_PRESENT,
}

// prepare creates a path and records the choice, as far as a request asks for that.
func (w *Watcher) prepare(req *pb.FindPathsRequest, path string) error {
	if req.GetCreate() {
		if err := w.create(model.Folder{Path: path}); err != nil {
			return err
		}
	}
	if !req.GetChoose() || w.records == "" {
		return nil
	}
	return writeChoice(w.records, path, req.GetTime().AsTime(), req.GetLeftFor())
}

// create makes a folder if it is missing, but not on the mount point of a file system that is not mounted.
func (w *Watcher) create(f model.Folder) error {
	if w.examine(f.Path, false, topOnly, newMountTable(), sendIfChanged).State != model.BindMissing {
		return nil
	}
	if err := os.MkdirAll(f.Path, 0o755); err != nil || f.Owner == (model.FolderOwner{}) {
		return err
	}
	return cmp.Or(os.Lchown(f.Path, int(f.Owner.UID), int(f.Owner.GID)), syscall.Chmod(f.Path, f.Owner.Mode&0o7777))
}

// PrepareStart is for a service's task that is about to start. It creates the task's new folders, and records that the
// node has the current files of those to which it writes. It returns an error if the task must wait.
func (w *Watcher) PrepareStart(t model.Task) error {
	mounts := newMountTable()
	for _, m := range binds.Watched(t.Spec) {
		if w.examine(m.Source, false, topOnly, mounts, sendIfChanged).State == model.BindUnmounted {
			return binds.UnmountedError(m.Source)
		}
	}
	for _, f := range t.NewFolders {
		_ = w.create(f) // the start then names the missing source
	}
	for _, m := range binds.Watched(t.Spec) {
		if !m.ReadOnly && t.Slot != 0 {
			w.choose(m, t.Meta.CreatedAt, mounts)
		}
	}
	return nil
}

// choose records the start of a writer. A full disk must not prevent that start, so errors are ignored.
func (w *Watcher) choose(m model.Mount, at time.Time, mounts mountTable) {
	r := w.examine(m.Source, false, topOnly, mounts, sendIfChanged)
	willExist := r.State.Exists() || m.CreateSource
	if w.records != "" && willExist && at.After(r.Chosen) {
		_ = writeChoice(w.records, m.Source, at, "")
		w.examine(m.Source, false, withoutRest, mounts, sendIfChanged)
	}
}
