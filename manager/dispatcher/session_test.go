package dispatcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

type fixedState struct {
	Backend
	s *state.State
}

func (b fixedState) View() *state.State { return b.s }

// slowStream takes longer for a message than an agent may be silent.
type slowStream struct{ pb.Dispatcher_SessionServer }

func (slowStream) Send(*pb.ManagerMessage) error { time.Sleep(time.Minute); return nil }

func TestBusySessionDoesNotCallItsAgentSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := id[model.NodeID]("n1")
		ss := &session{
			server: New(Config{Backend: fixedState{s: newWorld(t, "n1").s}}), stream: slowStream{},
			inbox: &inbox{msgs: make(chan *pb.AgentMessage)}, feed: Feed{Manager: node, Node: node, Epoch: 1},
			reports: newReportQueue(nil, node, "", 1),
		}
		ended := make(chan error)
		go func() { ended <- ss.serve(t.Context()) }()
		heartbeat := &pb.AgentMessage{Message: &pb.AgentMessage_Heartbeat{}}
		for i := range 40 {
			select {
			case ss.inbox.msgs <- heartbeat:
			case err := <-ended:
				t.Fatalf("after %d heartbeats: %v", i, err)
			}
			ss.reports.committedCount <- 1 // the session sends that
			synctest.Wait()
		}
		if err := <-ended; err == nil {
			t.Error("an agent that is really silent keeps its session")
		}
	})
}

type quickStream struct{ pb.Dispatcher_SessionServer }

func (quickStream) Send(*pb.ManagerMessage) error { return nil }

func TestOnlyAManagerThatRunsLateWaitsLongerForHeartbeats(t *testing.T) {
	for _, grace := range []time.Duration{0, lag.MaxGrace} {
		synctest.Test(t, func(t *testing.T) {
			node := id[model.NodeID]("n1")
			ss := &session{
				server: New(Config{Backend: fixedState{s: newWorld(t, "n1").s}}), stream: quickStream{},
				inbox: &inbox{}, feed: Feed{Manager: node, Node: node, Epoch: 1}, reports: newReportQueue(nil, node, "", 1),
			}
			if grace > 0 {
				defer lag.Start().Stop()
			}
			began := time.Now()
			err := ss.serve(t.Context())
			if got, want := time.Since(began), missedHeartbeats*ss.heartbeatPeriod()+grace; got != want {
				t.Errorf("the session ends after %v instead of %v: %v", got, want, err)
			}
		})
	}
}
