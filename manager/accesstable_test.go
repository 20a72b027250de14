package manager

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// accessTable returns the cells of the table in ACCESS.md, by SERVICE/METHOD and by the heading of their column.
func accessTable(t *testing.T) map[string]map[string]string {
	page, err := os.ReadFile("ACCESS.md")
	noError(t, err)
	_, text, _ := strings.Cut(string(page), "\n| methods ")
	text, _, _ = strings.Cut(text, "\n\n")
	lines := strings.Split(text, "\n")
	headings, table := strings.Split(lines[0], "|"), map[string]map[string]string{}
	for _, line := range lines[2:] {
		cells, row := strings.Split(line, "|")[1:], map[string]string{}
		for i, cell := range cells {
			row[strings.TrimSpace(headings[i])] = cell
		}
		service, methods, _ := strings.Cut(cells[0], ":")
		for method := range strings.SplitSeq(methods, ",") {
			table[strings.Trim(service, " `")+"/"+strings.TrimSpace(method)] = row
		}
	}
	return table
}

// tableCaller is a caller of one column, with a certificate in one condition.
type tableCaller struct {
	column, condition string
	id                *ca.Identity // nil: no certificate
	raftID            uint64
}

const foreign = "another cluster's"

// tableCallers makes all callers in the cluster of m1. peer is another of its managers.
func tableCallers(t *testing.T, m1, peer *running) []tableCaller {
	other, control := initCluster(t), m1.admin(t)
	all := []tableCaller{{column: "no certificate", condition: "yes"}}
	add := func(column string, member, removed, expired, others *ca.Identity, removedRaftID uint64) {
		all = append(all, tableCaller{column, "member", member, peer.Raft().ID},
			tableCaller{column, "removed", removed, removedRaftID},
			tableCaller{column, "expired", expired, peer.Raft().ID},
			tableCaller{column, foreign, others, peer.Raft().ID})
	}
	var expiring *ca.Identity
	forStack := model.AdminRights{Scope: &model.StackScope{Stacks: []string{"shop"}}}
	for _, r := range []model.AdminRights{{Role: model.AdminReadOnly}, forStack, {Role: model.AdminOperator}, {Role: model.AdminFull}} {
		expiring = m1.issueWith(t, "late", r, time.Second)
		add(r.RoleName(), m1.issueWith(t, "ann", r, time.Hour), m1.issueWith(t, "gone", r, time.Hour), expiring,
			other.issueWith(t, "ann", r, time.Hour), 0)
	}
	m1.revoke(t, "gone")
	remove := func(id *ca.Identity) *ca.Identity {
		testwait.NoError(t, "a node to be removed", func() error {
			_, err := control.RemoveNode(t.Context(), &pb.RemoveNodeRequest{Ref: string(id.NodeID()), Force: true})
			return err
		})
		return id
	}
	expiredCopy := func(id *ca.Identity) *ca.Identity {
		dir := t.TempDir()
		noError(t, id.Save(dir))
		id, err := ca.Load(dir)
		noError(t, err)
		expire(t, m1, id)
		return id
	}
	worker := m1.enrol(t, model.RoleWorker, "w1")
	add("worker", worker, remove(m1.enrol(t, model.RoleWorker, "w2")), expiredCopy(worker),
		other.enrol(t, model.RoleWorker, "w1"), 0)
	former := m1.addManager(t, "former")
	raftID := former.Raft().ID
	noError(t, m1.Demote(t.Context(), "test", former.cfg.Identity.NodeID()))
	add("manager", peer.cfg.Identity, remove(former.cfg.Identity), expiredCopy(peer.cfg.Identity),
		other.cfg.Identity, raftID)
	testwait.NoError(t, "the short certificates to expire", func() error {
		if !expiring.Expired() {
			return errors.New("still valid")
		}
		return nil
	})
	return all
}

// dial connects to a manager. The caller trusts it with any certificate, so that any refusal is the manager's.
func (c tableCaller) dial(t *testing.T, m *running) *grpc.ClientConn {
	config := m.cfg.Identity.ClientTLS()
	config.GetClientCertificate = nil
	if c.id != nil {
		config.GetClientCertificate = c.id.ClientTLS().GetClientCertificate
	}
	return m.connectWith(t, append(m.levelOptions(), grpc.WithTransportCredentials(credentials.NewTLS(config))))
}

// request returns a request that gets a quick answer and does no harm. For most methods, the empty one does.
func (c tableCaller) request(method string, m *running) proto.Message {
	cluster := string(m.cfg.Identity.ClusterID())
	switch method {
	case pb.Control_Events_FullMethodName:
		return &pb.EventsRequest{Until: timestamppb.Now()}
	case pb.Control_CreateService_FullMethodName: // a certificate for stacks needs names of its own
		return &pb.CreateServiceRequest{Spec: &pb.ServiceSpec{Name: "shop_"}}
	case pb.Control_UpdateNetwork_FullMethodName:
		return &pb.UpdateNetworkRequest{Spec: &pb.NetworkSpec{}}
	case pb.CA_RotateRoot_FullMethodName:
		return &pb.RotateRootRequest{CaCert: []byte("none")}
	case pb.RaftMembership_Join_FullMethodName:
		return &pb.JoinGroupRequest{NodeId: string(m.cfg.Identity.NodeID())}
	case pb.Raft_Messages_FullMethodName:
		return &pb.RaftMessages{ClusterId: cluster, From: c.raftID, To: m.Raft().ID}
	case pb.Raft_Snapshot_FullMethodName:
		return &pb.RaftSnapshotChunk{Head: &pb.RaftSnapshotHead{
			ClusterId: cluster, From: c.raftID, To: m.Raft().ID, Message: []byte{0xff},
		}}
	}
	return &emptypb.Empty{}
}

// firstAnswer calls a method of any form, and returns the error in place of its first answer.
func firstAnswer(ctx context.Context, conn *grpc.ClientConn, method string, req proto.Message) error {
	ctx, cancel := context.WithTimeout(ctx, testwait.Limit)
	defer cancel()
	s, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		return err
	}
	if err := s.SendMsg(req); refused(err) {
		return err
	}
	return s.RecvMsg(&emptypb.Empty{})
}

// TestAccessTable calls every method as every caller on two of three managers, and compares with ACCESS.md.
func TestAccessTable(t *testing.T) {
	t.Parallel()
	m1 := initCluster(t)
	m2, m3 := m1.addManager(t, "m2"), m1.addManager(t, "m3")
	startAgent(t, m1.enrol(t, model.RoleWorker, "agent"), m1) // so that WatchDrift has an answer
	table, callers, admin := accessTable(t), tableCallers(t, m1, m3), m1.connect(t, adminIdentity(t, m1))
	unused, rows := maps.Clone(table), map[string]map[string]string{}
	for method := range rpcauth.API() {
		name := method[strings.LastIndexByte(method, '.')+1:]
		delete(unused, name)
		if table[name] != nil {
			rows[method] = table[name]
		} else if status.Code(firstAnswer(t.Context(), admin, method, &emptypb.Empty{})) != codes.Unimplemented {
			t.Errorf("%s has no row in manager/ACCESS.md", name)
		}
	}
	for name := range unused {
		t.Errorf("manager/ACCESS.md has a row for %s, which does not exist", name)
	}
	_, unsigned := successionServer{m: m1.Manager}.Announce(t.Context(), &pb.Successor{})
	for _, m := range []*running{m1, m2} {
		noError(t, m.Linearize(t.Context()))
		for _, c := range callers {
			conn := c.dial(t, m)
			for _, method := range slices.Sorted(maps.Keys(rows)) {
				err := firstAnswer(t.Context(), conn, method, c.request(method, m))
				admitted := !rpcauth.Call{Err: err}.Refused() || errors.Is(err, unsigned)
				if c.condition == foreign && status.Code(err) == codes.Unavailable { // TLS has refused it
					admitted = false
				}
				if want := strings.Contains(rows[method][c.column], c.condition); admitted != want {
					t.Errorf("%s by %s (%s): admitted %t, want %t: %v",
						method, c.column, c.condition, admitted, want, err)
				}
			}
		}
	}
	t.Logf("%d methods, %d callers", len(rows), len(callers))
}
