package controlapi

import (
	"context"
	"path"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/fanout"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const pathsTimeout = 5 * time.Second // a node may hang on a network file system

// PathsFunc asks a node about paths.
type PathsFunc func(context.Context, model.Node, *pb.FindPathsRequest) (*pb.NodePaths, error)

// pathsAsker is a Backend that can ask nodes about paths.
type pathsAsker interface {
	NodePaths() (find PathsFunc, done func())
}

// FindPaths asks all nodes whether they have paths.
func (s *Server) FindPaths(ctx context.Context, req *pb.FindPathsRequest) (*pb.FindPathsResponse, error) {
	var forbidden []int
	paths := req.GetPaths()
	req.Paths = nil
	for i, p := range paths {
		switch err := checkPath(ctx, p); {
		case err == nil:
			req.Paths = append(req.Paths, p)
		case req.GetCreate() || req.GetChoose() || len(paths) > limits.BindsInReport:
			return nil, err
		default:
			forbidden = append(forbidden, i)
		}
	}
	out, err := s.findPaths(ctx, req)
	for _, n := range out.GetNodes() {
		for _, i := range forbidden {
			if i <= min(len(n.States), len(n.Details)) { // a node that has not answered has neither
				n.States = slices.Insert(n.States, i, pb.PathState_PATH_STATE_FORBIDDEN)
				n.Details = slices.Insert(n.Details, i, &pb.PathDetails{})
			}
		}
	}
	return out, err
}

// findPaths is FindPaths for any paths, whoever the caller is.
func (s *Server) findPaths(ctx context.Context, req *pb.FindPathsRequest) (*pb.FindPathsResponse, error) {
	bad := func(p string) bool { return !path.IsAbs(p) || len(p) > limits.PathBytes }
	if len(req.GetPaths()) > limits.BindsInReport || slices.ContainsFunc(req.GetPaths(), bad) {
		return nil, status.Errorf(codes.InvalidArgument, "expected at most %d absolute paths of up to %d bytes",
			limits.BindsInReport, limits.PathBytes)
	}
	asker, ok := s.b.(pathsAsker)
	if !ok {
		return nil, status.Error(codes.Unimplemented, "this manager cannot ask nodes about paths")
	}
	nodes := slices.Collect(s.b.View().Nodes())
	switch {
	case req.GetNode() != "":
		nodes = slices.DeleteFunc(nodes, func(n model.Node) bool { return string(n.ID) != req.GetNode() })
	case req.GetCreate() || req.GetChoose():
		return nil, status.Error(codes.InvalidArgument, "paths are created and chosen on one node: name it")
	}
	find, done := asker.NodePaths()
	defer done()
	req.Time = timestamppb.Now()
	return s.askAboutPaths(ctx, find, nodes, req), nil
}

func (s *Server) askAboutPaths(ctx context.Context, find PathsFunc, nodes []model.Node,
	req *pb.FindPathsRequest) *pb.FindPathsResponse {
	out := &pb.FindPathsResponse{Nodes: map[string]*pb.NodePaths{}}
	fanout.Ask(ctx, s.b.View, nodes,
		fanout.Limits{Timeout: pathsTimeout, Retry: pathsTimeout},
		func(ctx context.Context, n model.Node) (*pb.NodePaths, error) {
			if n.Status.State == model.NodeDown {
				return &pb.NodePaths{Error: "the node is down"}, nil
			}
			return find(ctx, n, req)
		},
		func(n model.Node, found *pb.NodePaths, err error) {
			if err != nil {
				found = &pb.NodePaths{Error: status.Convert(err).Message()}
			}
			out.Nodes[string(n.ID)] = found
		})
	return out
}
