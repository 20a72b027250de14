package manager

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func demotionOf(m *running) *pb.UpdateNodeRequest {
	return &pb.UpdateNodeRequest{Ref: string(m.cfg.Identity.NodeID()), Spec: &pb.NodeSpec{Role: pb.Role_ROLE_WORKER}}
}

// The demoted manager closes its listener, but the answer must still reach the client.
func TestManagerAnswersItsOwnDemotionAfterLeavingTheGroup(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	m2 := m1.addManager(t, "m2")
	startAgent(t, m2.cfg.Identity, m2)
	m1.awaitNode(t, m2.cfg.Identity.NodeID(), model.NodeReady)
	n, err := m1.admin(t).UpdateNode(t.Context(), demotionOf(m1))
	noError(t, err)
	if n.GetRaftId() != 0 {
		t.Errorf("the node still has the raft id %d", n.GetRaftId())
	}
	noError(t, m1.stop())
	m2.commit(t, state.RaiseLevel{Level: 1})
}

func TestDemotionOfAManagerThatIsDownFinishes(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	m1.addManager(t, "m2")
	m3 := m1.addManager(t, "m3")
	noError(t, m3.stop())
	_, err := m1.admin(t).UpdateNode(t.Context(), demotionOf(m3))
	noError(t, err)
	if members := m1.Raft().Members; len(members) != 2 {
		t.Errorf("the group is %+v", members)
	}
}

// The leader keeps a demoted manager in the group while the others have no majority without it.
func TestDemotionThatCannotFinishFails(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	m1 := initCluster(t)
	m2 := m1.addManager(t, "m2")
	m3 := m1.addManager(t, "m3")
	control := m1.admin(t)
	noError(t, m3.stop())
	awaitInactive(t, m1, m3)
	_, err := control.UpdateNode(t.Context(), demotionOf(m2))
	if status.Code(err) != codes.DeadlineExceeded || !strings.Contains(err.Error(), "keep its daemon running") {
		t.Errorf("the demotion ends with %v", err)
	}

	other := demotionOf(m2)
	other.Spec.Labels = map[string]string{"rack": "1"}
	other.UpdateMask = &fieldmaskpb.FieldMask{Paths: []string{"labels"}}
	_, err = control.UpdateNode(t.Context(), other)
	noError(t, err)

	m3.restart(t)
	_, err = control.UpdateNode(t.Context(), demotionOf(m2))
	noError(t, err)
}

func awaitInactive(t *testing.T, leader, m *running) {
	t.Helper()
	testwait.NoError(t, "the leader to miss the manager", func() error {
		for _, p := range leader.Raft().Members {
			if p.NodeID == string(m.cfg.Identity.NodeID()) && p.Active {
				return errors.New("it is active")
			}
		}
		return nil
	})
}
