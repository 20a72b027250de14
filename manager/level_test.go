package manager

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// TestLevelWaitsForAllManagers lets one manager keep the cluster at the previous release's level, so that newer commands
// are refused. When that manager allows more, the level rises automatically.
func TestLevelWaitsForAllManagers(t *testing.T) {
	m1 := initAtLevel(t, version.MinLevel)
	m2 := m1.addManager(t, "m2")
	proposeNewer := func() error {
		_, err := m2.Propose(t.Context(), "test", state.TieTask{})
		return err
	}
	held := func(want ...model.NodeID) {
		t.Helper()
		testwait.NoError(t, "the leader names the managers that hold the level back", func() error {
			if got := slices.Concat(m1.LevelHeldBy(), m2.LevelHeldBy()); !slices.Equal(got, want) {
				return fmt.Errorf("got %v, want %v", got, want)
			}
			return nil
		})
	}
	held(m1.cfg.Identity.NodeID())
	if err := proposeNewer(); !strings.Contains(fmt.Sprint(err), "needs feature level 12, and the cluster has 11") {
		t.Fatalf("at level %d: %v", m2.View().Level(), err)
	}
	m1.cfg.MaxLevel, m1.cfg.Bootstrap = 0, nil
	m1 = m1.restart(t)
	for _, m := range []*running{m1, m2} {
		testwait.NoError(t, "the cluster has the new level", func() error {
			if level := m.View().Level(); level != version.FeatureLevel {
				return fmt.Errorf("level %d", level)
			}
			return nil
		})
	}
	held()
	succeeds(t, proposeNewer())
}

// The log of this cluster begins at level 9, as if an older release had written it.
func TestStoredClusterRisesByOneEntry(t *testing.T) {
	t.Parallel()
	m := initAtLevel(t, 9)
	for _, when := range []string{"at first", "after the replay"} {
		succeeds(t, m.Linearize(t.Context()))
		events, _, _, err := m.Changes(0)
		succeeds(t, err)
		raises := slices.DeleteFunc(slices.Clone(events), func(e state.Event) bool {
			return e.Kind != state.KindCluster || e.Actor != "leader"
		})
		if level := m.View().Level(); level != version.MinLevel || len(raises) != 1 {
			t.Errorf("%s, the cluster has level %d by the events %+v", when, level, raises)
		}
		m = m.restart(t)
		m.waitReady(t)
	}
}

func wantRefusal(t *testing.T, err error, want string) {
	t.Helper()
	s := status.Convert(err)
	if s.Code() != codes.FailedPrecondition || !strings.Contains(s.Message(), want) || strings.Contains(s.Message(), "\n") {
		t.Errorf("got %v, want one line with %q", err, want)
	}
}

func tooOld(level uint32) string {
	return fmt.Sprintf("the swarmnet of node old has feature level %d, and version %s needs 11 or higher: upgrade it",
		level, version.Version)
}

const cannotManage = "node old cannot be a manager: the cluster has feature level 12, and its version of swarmnet knows 11"

func TestOldNodeCannotJoin(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	worker := m.enrol(t, model.RoleWorker, "w")
	csr, err := worker.Request()
	succeeds(t, err)
	join := func(role model.Role, level uint32) error {
		req := &pb.JoinRequest{Token: m.token(t, role), Csr: csr, Hostname: "old", FeatureLevel: level, Preview: true}
		_, err := pb.NewCAClient(m.connectWith(t, worker.DialOptions())).Join(t.Context(), req)
		return err
	}
	wantRefusal(t, join(model.RoleWorker, 0), tooOld(1))
	wantRefusal(t, join(model.RoleWorker, 10), tooOld(10))
	wantRefusal(t, join(model.RoleManager, 10), tooOld(10))
	wantRefusal(t, join(model.RoleManager, version.MinLevel), cannotManage)
	succeeds(t, join(model.RoleWorker, version.MinLevel))
}

func TestRaftCallsOfAnOldManagerAreRefused(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	id := m.enrol(t, model.RoleManager, "old")
	conn := m.connectWith(t, id.DialOptions())
	for known, want := range map[string]string{"": tooOld(1), "10": tooOld(10), "11": cannotManage} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), knownLevelKey, known)
		join := &pb.JoinGroupRequest{NodeId: string(id.NodeID()), Addr: "127.0.0.1:1"}
		_, err := pb.NewRaftMembershipClient(conn).Join(ctx, join)
		wantRefusal(t, err, want)
		s, err := pb.NewRaftClient(conn).Messages(ctx)
		succeeds(t, err)
		_, err = s.Recv()
		wantRefusal(t, err, want)
	}
}

// Admins learn the reason from the node's description, but its attempts must not fill the log.
func TestSessionOfAnOldNodeIsRefused(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	id := m.enrol(t, model.RoleWorker, "old")
	open := func(level uint32) (model.Node, error) {
		stream, err := pb.NewDispatcherClient(m.connect(t, id)).Session(t.Context())
		succeeds(t, err)
		description := model.NodeDescription{Hostname: "old", Version: "v0.1", FeatureLevel: level}
		hello := &pb.Hello{Description: wire.NodeDescriptionToProto(description)}
		succeeds(t, stream.Send(&pb.AgentMessage{Message: &pb.AgentMessage_Hello{Hello: hello}}))
		_, err = stream.Recv()
		n, _ := m.View().Node(id.NodeID())
		return n, err
	}
	first, err := open(9)
	wantRefusal(t, err, tooOld(9))
	if first.Description.FeatureLevel != 9 || first.Status.State == model.NodeReady {
		t.Errorf("the refused node is %s, with level %d", first.Status.State, first.Description.FeatureLevel)
	}
	second, err := open(9)
	wantRefusal(t, err, tooOld(9))
	if second.Meta.Updated != first.Meta.Updated {
		t.Error("the second attempt has changed the state")
	}
	if n, err := open(version.MinLevel); err != nil || n.Status.State != model.NodeReady {
		t.Errorf("with the previous release, the node is %s: %v", n.Status.State, err)
	}
}
