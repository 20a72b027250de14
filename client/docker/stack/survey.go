package stack

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/hostpath"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	unknown = pb.PathState_PATH_STATE_UNSPECIFIED
	missing = pb.PathState_PATH_STATE_MISSING
	empty   = pb.PathState_PATH_STATE_EMPTY
	present = pb.PathState_PATH_STATE_PRESENT
)

// nodeSet has some nodes, in the order of their names.
type nodeSet []*ops.Node

func (set nodeSet) where(keep func(*ops.Node) bool) nodeSet { return only(set, keep) }
func (set nodeSet) has(n *ops.Node) bool                    { return slices.Contains(set, n) }

// preferring is where, unless that leaves no node.
func (set nodeSet) preferring(good func(*ops.Node) bool) nodeSet {
	if better := set.where(good); len(better) > 0 {
		return better
	}
	return set
}

func (set nodeSet) matching(p model.Placement) nodeSet {
	match := p.Matcher()
	return set.where(func(n *ops.Node) bool { return match(n.Node) })
}

func (set nodeSet) String() string {
	const most = 5
	if len(set) > most {
		return fmt.Sprintf("%s and %d more", set[:most], len(set)-most)
	}
	return strings.Join(ordered.Map(set, (*ops.Node).Name), ", ")
}

func isReady(n *ops.Node) bool { return n.Status.State == model.NodeReady }

func takesTasks(n *ops.Node) bool {
	return isReady(n) && n.Spec.Availability == model.AvailabilityActive
}

// survey has the nodes with their paths and volumes.
type survey struct {
	nodes   nodeSet
	paths   map[onNode]pb.PathState
	details map[onNode]*pb.PathDetails
	volumes map[onNode]bool
	ran     map[onNode]bool // by the service's name: the last task of a slot has started there
	// room asks the scheduler for the ids of the nodes that fit. It returns nil if the managers cannot tell.
	room func(*pb.FindRoomRequest) []string
}

type onNode struct {
	node model.NodeID
	name string
}

// is returns a function that reports whether a path has one of the states on a node.
func (v survey) is(path string, states ...pb.PathState) func(*ops.Node) bool {
	return func(n *ops.Node) bool { return slices.Contains(states, v.paths[onNode{n.ID, path}]) }
}

// about returns what a node has told about a path, or nil.
func (v survey) about(n *ops.Node, path string) *pb.PathDetails { return v.details[onNode{n.ID, path}] }

// share reports whether two nodes are known to have the same files at a path. If a server does not let root
// write there, the sharing test has no result.
func (v survey) share(a, b *ops.Node, path string) bool {
	ours, theirs := v.about(a, path), v.about(b, path)
	tested := ours.GetStorage() != ""
	onServer := ours.GetRemote() && theirs.GetRemote()
	return a == b || (ours.GetStorage() == theirs.GetStorage() && (tested || onServer))
}

func newSurvey() survey {
	return survey{
		paths: map[onNode]pb.PathState{}, details: map[onNode]*pb.PathDetails{},
		volumes: map[onNode]bool{}, ran: map[onNode]bool{},
		room: func(*pb.FindRoomRequest) []string { return nil },
	}
}

// takeSurvey asks the nodes about paths. They all stay unknown for the read-only role.
func takeSurvey(ctx context.Context, c ops.Client, paths []string) (survey, error) {
	v := newSurvey()
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return v, err
	}
	for i := range nodes {
		v.nodes = append(v.nodes, &nodes[i])
	}
	conn, err := c.Dial(ctx)
	if err != nil {
		return v, err
	}
	v.room = func(req *pb.FindRoomRequest) []string {
		found, _ := pb.NewControlClient(conn).FindRoom(ctx, req)
		return found.GetNodes()
	}
	volumes, err := ops.ListClusterVolumes(ctx, pb.NewControlClient(conn), "", false)
	if err != nil {
		return v, err
	}
	for _, m := range volumes {
		v.volumes[onNode{model.NodeID(m.GetCopy().GetNode()), m.GetCopy().GetReport().GetName()}] = true
	}
	return v, v.ask(ctx, c, paths, false)
}

// ask adds the answers of the nodes about paths.
func (v survey) ask(ctx context.Context, c ops.Client, paths []string, testSharing bool) error {
	for some := range slices.Chunk(paths, hostpath.MaxPaths) {
		found, err := findPaths(ctx, c, &pb.FindPathsRequest{Paths: some, TestSharing: testSharing})
		if status.Code(err) == codes.PermissionDenied {
			return nil
		} else if err != nil {
			return err
		}
		for id, n := range found.GetNodes() {
			for i := range min(len(some), len(n.GetStates())) {
				v.paths[onNode{model.NodeID(id), some[i]}] = n.GetStates()[i]
			}
			for i := range min(len(some), len(n.GetDetails())) {
				v.details[onNode{model.NodeID(id), some[i]}] = n.GetDetails()[i]
			}
		}
	}
	return nil
}

func findPaths(ctx context.Context, c ops.Client, req *pb.FindPathsRequest) (*pb.FindPathsResponse, error) {
	conn, err := c.Dial(ctx)
	if err != nil {
		return nil, err
	}
	return pb.NewControlClient(conn).FindPaths(ctx, req)
}

// addTasks adds the nodes on which the slots of a service have last started.
func (v survey) addTasks(s ops.Service, tasks []model.Task) {
	last := map[uint32]model.Task{}
	for _, t := range tasks {
		started := t.Node != "" && t.Status.State >= model.TaskRunning && t.Status.State != model.TaskRejected
		if started && t.Meta.Created > last[t.Slot].Meta.Created {
			last[t.Slot] = t
		}
	}
	for _, t := range last {
		v.ran[onNode{t.Node, s.Spec.Name}] = true
	}
}
