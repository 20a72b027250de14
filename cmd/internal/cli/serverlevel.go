package cli

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/spec/speclevel"
	"github.com/swarmnet/swarmnet/internal/version"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// settingVerbs begin the names of the methods whose requests carry settings. Other requests also go to a server below
// version.MinLevel, so that an admin can look at it, back it up and stop it before its upgrade.
var settingVerbs = []string{"Create", "Update", "Take", "Init", "Join", "Restore"}

// levelGuard keeps requests from a server that is too old for them, because that would silently drop the fields that it
// does not know.
type levelGuard struct {
	mu           sync.Mutex
	clusterLevel uint32 // as last read; it never falls
}

// intercept is a grpc.UnaryClientInterceptor.
func (g *levelGuard) intercept(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if err := g.check(ctx, cc, method, max(levelOfMethod(method), levelOfRequest(req))); err != nil {
		return err
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}

// interceptStream is a grpc.StreamClientInterceptor.
func (g *levelGuard) interceptStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	check := func(needed uint32) error { return g.check(ctx, cc, method, needed) }
	if err := check(levelOfMethod(method)); err != nil {
		return nil, err
	}
	stream, err := open(ctx, desc, cc, method, opts...)
	if err != nil {
		return nil, err
	}
	return guardedStream{stream, check}, nil
}

type guardedStream struct {
	grpc.ClientStream
	check func(needed uint32) error
}

func (s guardedStream) SendMsg(req any) error {
	if err := s.check(levelOfRequest(req)); err != nil {
		return err
	}
	return s.ClientStream.SendMsg(req)
}

// levelOfMethod returns the level that every request of a method needs, or 0.
func levelOfMethod(method string) uint32 {
	if slices.ContainsFunc(settingVerbs, func(verb string) bool { return strings.HasPrefix(path.Base(method), verb) }) {
		return version.MinLevel
	}
	return 0
}

// levelOfRequest returns the level that a request needs if that is above version.MinLevel, and otherwise 0.
func levelOfRequest(req any) uint32 {
	if level := speclevel.Of(req.(proto.Message)); level > version.MinLevel {
		return level
	}
	return 0
}

// check returns an error if the server of a method lacks a level. For level 0, it asks nobody.
func (g *levelGuard) check(ctx context.Context, cc *grpc.ClientConn, method string, needed uint32) error {
	switch {
	case needed == 0:
		return nil
	case ofDaemon(method) || method == pb.Recovery_Restore_FullMethodName:
		return checkDaemonLevel(ctx, cc, needed)
	}
	return g.checkClusterLevel(ctx, cc, needed)
}

func checkDaemonLevel(ctx context.Context, cc *grpc.ClientConn, needed uint32) error {
	info, err := pb.NewLocalClient(cc).Info(ctx, &pb.InfoRequest{})
	if err != nil {
		return err
	}
	node, level := "node "+info.GetHostname(), info.GetHighestFeatureLevel()
	if err := version.CheckDaemon(node, level); err != nil || level >= needed {
		return err
	}
	return fmt.Errorf("this command needs feature level %d, and the daemon of %s has %d: restart it with this version",
		needed, node, level)
}

func (g *levelGuard) checkClusterLevel(ctx context.Context, cc *grpc.ClientConn, needed uint32) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.clusterLevel >= needed {
		return nil
	}
	cluster, err := pb.NewControlClient(cc).GetCluster(ctx, &pb.GetClusterRequest{})
	if err != nil {
		return err
	}
	g.clusterLevel = cluster.GetFeatureLevel()
	if err := version.CheckCluster(g.clusterLevel); err != nil || g.clusterLevel >= needed {
		return err
	}
	return fmt.Errorf("this command needs feature level %d, and the cluster has %d: "+
		"upgrade all managers first; `swarmnet cluster info` shows the level", needed, g.clusterLevel)
}
