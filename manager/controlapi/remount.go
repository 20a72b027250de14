package controlapi

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// checkKeepsData refuses an update that takes a running task from a source with files to an empty or missing one.
func (s *Server) checkKeepsData(ctx context.Context, v *state.State, svc *model.Service, next model.ServiceSpec) error {
	f := volumeplacement.In(v)
	remounts := f.Remounts(svc, next)
	folders := s.askAboutFolders(ctx, v, remounts)
	for _, r := range remounts {
		from := folders.filesIn(r.From, r.Task.Node)
		var to []volumeplacement.Files
		for _, node := range r.Nodes {
			to = append(to, folders.filesIn(r.To, node))
		}
		isUnknown := from == volumeplacement.FilesUnknown || slices.Contains(to, volumeplacement.FilesUnknown)
		switch {
		case from == volumeplacement.NoFiles || slices.Contains(to, volumeplacement.HasFiles):
		case !isUnknown:
			return status.Errorf(codes.FailedPrecondition, "%s would leave its data at %s: %s on %s has files, and the "+
				"new source, %s, has none of them: correct the mount, or copy the files; to start empty, first %s",
				svc.Spec.Name, r.To.Target, r.From, f.Name(r.Task.Node), r.To, howToStop(svc))
		case r.Task.Pinned():
			return status.Errorf(codes.FailedPrecondition, "%s may leave its data at %s: the source changes from %s on "+
				"%s to %s, and a node cannot be asked about their files: try again when it answers, or first %s",
				svc.Spec.Name, r.To.Target, r.From, f.Name(r.Task.Node), r.To, howToStop(svc))
		}
	}
	return nil
}

// howToStop says how to end the tasks of a service, after which its sources may change.
func howToStop(s *model.Service) string {
	if s.Spec.Mode.PerNode() || s.Spec.Task.SidecarOf() != "" { // it has no number of replicas of its own
		return fmt.Sprintf("run `swarmnet service rm %s`, and create it again", s.Spec.Name)
	}
	return fmt.Sprintf("run `swarmnet service scale %s=0`", s.Spec.Name)
}

type folderOnNode struct {
	path string
	node model.NodeID
}

// folderFiles has the answers of nodes about folders.
type folderFiles map[folderOnNode]volumeplacement.Files

func (answers folderFiles) filesIn(s volumeplacement.Store, node model.NodeID) volumeplacement.Files {
	if s.Files != volumeplacement.FilesUnknown {
		return s.Files
	}
	return answers[folderOnNode{s.Folder, node}]
}

// askAboutFolders asks the nodes of some remounts about the old and the new folders.
func (s *Server) askAboutFolders(ctx context.Context, v *state.State, remounts []volumeplacement.Remount) folderFiles {
	paths, ids := map[string]bool{}, map[model.NodeID]bool{}
	for _, r := range remounts {
		paths[r.From.Folder], paths[r.To.Folder] = true, true
		ids[r.Task.Node] = true
		for _, id := range r.Nodes {
			ids[id] = true
		}
	}
	delete(paths, "")
	asker, ok := askerOf[pathsAsker](s.b)
	if !ok || len(paths) == 0 {
		return nil
	}
	find, done := asker.NodePaths()
	defer done()
	nodes := slices.Collect(filter(v.Nodes(), func(n model.Node) bool { return ids[n.ID] && isReady(n) }))
	answers := folderFiles{}
	for part := range slices.Chunk(slices.Sorted(maps.Keys(paths)), limits.BindsInReport) {
		for id, found := range s.askAboutPaths(ctx, find, nodes, &pb.FindPathsRequest{Paths: part}).GetNodes() {
			if len(found.GetStates()) != len(part) || len(found.GetDetails()) != len(part) {
				continue
			}
			for i, path := range part {
				answers[folderOnNode{path, model.NodeID(id)}] = filesOf(found.GetStates()[i], found.GetDetails()[i])
			}
		}
	}
	return answers
}

func filesOf(s pb.PathState, details *pb.PathDetails) volumeplacement.Files {
	switch {
	case s == pb.PathState_PATH_STATE_UNSPECIFIED:
		return volumeplacement.FilesUnknown
	case s != pb.PathState_PATH_STATE_PRESENT, details.GetSpecial(), details.GetOnlyPlaceholders():
		return volumeplacement.NoFiles
	}
	return volumeplacement.HasFiles
}
