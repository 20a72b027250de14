package session

import (
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// BindWatcher examines the sources of bind mounts: see hostpath.Watcher.
type BindWatcher interface {
	Watch(paths map[string]bool, unused []string, only bool)
	Refresh(paths map[string]bool) []model.BindReport
	Find(*pb.FindPathsRequest) *pb.NodePaths
}

// bindOutbox has the reports about the sources of bind mounts. A new stream gets all again before any status of a task,
// because the last one may have lost the report of a task's last writes.
type bindOutbox struct{ all, unsent map[string]model.BindReport }

func (o *bindOutbox) put(r model.BindReport) {
	if o.all == nil {
		o.all = map[string]model.BindReport{}
		o.unsent = map[string]model.BindReport{}
	}
	o.all[r.Path] = r
	o.unsent[r.Path] = r
}

func (o *bindOutbox) newStream() { o.unsent = maps.Clone(o.all) }

func (o *bindOutbox) takeMessages() (out []*pb.AgentMessage) {
	byPath := func(a, b model.BindReport) int { return strings.Compare(a.Path, b.Path) }
	for part := range slices.Chunk(slices.SortedFunc(maps.Values(o.unsent), byPath), limits.BindsInReport) {
		m := &pb.BindReports{Reports: wire.BindReportsToProto(part)}
		out = append(out, &pb.AgentMessage{Message: &pb.AgentMessage_Binds{Binds: m}})
	}
	clear(o.unsent)
	return out
}

// Bind reports the source of a bind mount to the managers.
func (s *Session) Bind(r model.BindReport) {
	s.mu.Lock()
	s.binds.put(r)
	s.mu.Unlock()
	wake.Up(s.send)
}

func (s *Session) watchBinds(m *pb.WatchBinds) {
	s.mu.Lock()
	if m.GetFirst() { // all that are still watched are about to be reported
		maps.DeleteFunc(s.binds.all, func(path string, _ model.BindReport) bool { return s.binds.unsent[path].Path == "" })
	}
	for _, path := range m.GetUnused() {
		delete(s.binds.all, path)
	}
	s.mu.Unlock()
	if s.cfg.Binds != nil {
		s.cfg.Binds.Watch(m.GetPaths(), m.GetUnused(), m.GetFirst())
	}
}
