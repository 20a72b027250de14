package manager

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// flicker is an agent that ends its session instead of answering unless asked is set, and opens a new one.
func flicker(ctx context.Context, c pb.DispatcherClient, asked *atomic.Bool) {
	hello := &pb.Hello{Description: wire.NodeDescriptionToProto(model.NodeDescription{
		Hostname: "w", APIAddr: "127.0.0.1:1", UnderlayMTU: 1500, FeatureLevel: version.FeatureLevel,
	})}
	volumes := &pb.VolumeReports{Complete: true, Reports: []*pb.VolumeReport{{Name: "data", HasData: true}}}
	session := func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := c.Session(ctx)
		if err != nil {
			return
		}
		// Recv reports the errors of Send.
		_ = stream.Send(&pb.AgentMessage{Message: &pb.AgentMessage_Hello{Hello: hello}})
		_ = stream.Send(&pb.AgentMessage{Message: &pb.AgentMessage_Volumes{Volumes: volumes}})
		for m, err := stream.Recv(); err == nil; m, err = stream.Recv() {
			if q := m.GetQuestion(); q != nil {
				if !asked.Swap(true) {
					return
				}
				_ = stream.Send(&pb.AgentMessage{Message: &pb.AgentMessage_Answer{Answer: markedAnswer(q)}})
			}
		}
	}
	for ctx.Err() == nil {
		session()
	}
}

// mark shows in the result of a call that has got a markedAnswer.
const mark uint64 = 4711471147

func markedAnswer(q *pb.Question) *pb.Answer {
	a := &pb.Answer{Id: q.GetId(), What: &pb.Answer_Error{Error: fmt.Sprint(mark)}}
	switch {
	case q.GetTunnelPort() != 0:
		a.What = &pb.Answer_PortHolder{PortHolder: a.GetError()}
	case q.GetVolumeSizes() != nil:
		a.What = &pb.Answer_VolumeSizes{VolumeSizes: &pb.VolumeSizes{Sizes: map[string]uint64{"data": mark}}}
	}
	return a
}

func TestANodeBetweenSessionsIsAskedAgain(t *testing.T) {
	t.Parallel()
	m, ctx := initClusterWith(t, 20*time.Second, time.Minute), t.Context()
	id, c := m.enrol(t, model.RoleWorker, "w"), m.admin(t)
	var asked atomic.Bool
	go flicker(ctx, pb.NewDispatcherClient(m.connect(t, id)), &asked)
	testwait.Until(t, "the node has reported its volume", func() bool {
		_, ok := m.View().Volume("data", id.NodeID())
		return ok
	})
	for name, call := range map[string]func() (any, error){
		"checkups": func() (any, error) { return m.checkNodes(ctx, time.Now(), "").Errors, nil },
		"flows":    func() (any, error) { return m.DiagnosisServer().ListFlows(ctx, &pb.ListFlowsRequest{}) },
		"volume sizes": func() (any, error) {
			return c.ListClusterVolumes(ctx, &pb.ListClusterVolumesRequest{Sizes: true})
		},
		"paths": func() (any, error) { return c.FindPaths(ctx, &pb.FindPathsRequest{Paths: []string{"/srv"}}) },
		"floating IP": func() (any, error) {
			spec := &pb.FloatingSpec{Name: "front", Ips: [][]byte{{192, 0, 2, 9}}}
			return c.CreateFloatingAddress(ctx, &pb.CreateFloatingAddressRequest{Spec: spec})
		},
		"tunnel port": func() (any, error) {
			_, _ = c.RemoveNetwork(ctx, &pb.ObjectRef{Ref: "app"}) // of an earlier attempt
			spec := &pb.NetworkSpec{Name: "app", Encrypted: true}
			return c.CreateNetwork(ctx, &pb.CreateNetworkRequest{Spec: spec})
		},
	} {
		testwait.NoError(t, name, func() error { // on a busy machine, the next session may come too late
			asked.Store(false)
			if got := fmt.Sprint(call()); !strings.Contains(got, fmt.Sprint(mark)) {
				return fmt.Errorf("the node's answer is not in %s", got)
			}
			return nil
		})
	}
}
