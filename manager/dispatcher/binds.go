package dispatcher

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// BindFeed tells the node of one session which sources of bind mounts to watch, and turns its reports into commands.
// Like Feed, it has no I/O.
type BindFeed struct {
	Node  model.NodeID
	Epoch uint64

	watched map[string]bool             // as the node was told; nil before the first message
	queued  map[string]model.BindReport // the last report of each path, which the state may not have yet
	mark    state.Mark
}

// Watch returns the changes to the watched paths, or nil, and the commands that drop the records of unused ones.
func (f *BindFeed) Watch(s *state.State) (m *pb.WatchBinds, cmds []state.Command) {
	if n, _ := s.Node(f.Node); min(s.Level(), n.Description.FeatureLevel) < model.DataLevel {
		return nil, nil
	}
	m = &pb.WatchBinds{Paths: map[string]bool{}, First: f.watched == nil}
	refs, known := s.Since(f.mark)
	f.mark = s.Mark()
	if m.First || !known || slices.ContainsFunc(refs, func(r state.Ref) bool { return r.Kind == state.KindService }) {
		f.updatePaths(s, m)
	}
	// If a user edits a file on all nodes, the first to notice lets the others look, too.
	for _, r := range refs {
		if r.Kind != state.KindBind {
			continue
		}
		if b := s.Shared().Bind(r.ID); b != nil && b.Node != f.Node && f.watched[b.Path] {
			if own := f.queued[b.Path].Digest; own != "" && b.Digest != "" && own != b.Digest {
				m.Paths[b.Path] = true
			}
		}
	}
	for part := range slices.Chunk(m.Unused, limits.BindsInReport) {
		cmds = append(cmds, state.ReportBinds{Node: f.Node, Epoch: f.Epoch, Unused: part})
	}
	if len(m.Paths)+len(m.Unused) == 0 && !m.First {
		return nil, nil
	}
	return m, cmds
}

// updatePaths adds the differences between the paths of the services and the watched ones to m.
func (f *BindFeed) updatePaths(s *state.State, m *pb.WatchBinds) {
	paths := s.BindPaths()
	recorded := slices.Collect(maps.Keys(f.watched))
	if m.First {
		f.queued = map[string]model.BindReport{}
		for b := range s.Shared().BindsByNode(f.Node) {
			recorded = append(recorded, b.Path)
		}
	}
	for _, path := range slices.Sorted(slices.Values(recorded)) {
		if _, used := paths[path]; !used {
			m.Unused = append(m.Unused, path)
			f.queued[path] = model.BindReport{} // the state's record is about to go, and must not pass for a report
		}
	}
	for path, compared := range paths {
		if was, isWatched := f.watched[path]; !isWatched || was != compared {
			m.Paths[path] = compared
		}
	}
	f.watched = paths
}

// Take converts the reports of one message into commands. It drops those that say nothing new.
func (f *BindFeed) Take(s *state.State, reports []model.BindReport) (cmds []state.Command) {
	var changed []model.BindReport
	for _, r := range reports {
		if _, isWatched := f.watched[r.Path]; !isWatched {
			continue
		}
		r.Storage = fmt.Sprintf("%.64s", r.Storage) // truncates it
		r.Digest = fmt.Sprintf("%.64s", r.Digest)
		r.LeftFor = fmt.Sprintf("%.256s", r.LeftFor)
		last, known := f.queued[r.Path]
		if !known {
			record, isCurrent := s.BindSource(r.Path, f.Node)
			last, known = record.BindReport, isCurrent
		}
		if !known || last != r {
			changed = append(changed, r)
		}
		f.queued[r.Path] = r
	}
	for part := range slices.Chunk(changed, limits.BindsInReport) {
		cmds = append(cmds, state.ReportBinds{Node: f.Node, Epoch: f.Epoch, Reports: part})
	}
	return cmds
}

// sendBindPaths sends the node the changes to the paths that it must watch.
func (ss *session) sendBindPaths() error {
	m, cmds := ss.reports.bindFeed.Watch(ss.view())
	if m == nil {
		return nil
	}
	if cmds != nil {
		if err := ss.reports.enqueue(cmds, noStatusMessage); err != nil {
			return err
		}
	}
	return ss.transmit(&pb.ManagerMessage{Message: &pb.ManagerMessage_WatchBinds{WatchBinds: m}})
}

// addBinds queues a report about the sources of bind mounts.
func (r *reportQueue) addBinds(m *pb.BindReports) error {
	sent, err := wire.BindReportsFromProto(m.GetReports())
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "the report of bind mounts is malformed: %v", err)
	}
	if cmds := r.bindFeed.Take(r.backend.View(), sent); cmds != nil {
		return r.enqueue(cmds, noStatusMessage)
	}
	return nil
}
