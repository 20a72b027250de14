package deployfaults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// cluster has three managers, three workers and a registry.
type cluster struct {
	t         *testing.T
	managers  []runningManager
	workers   []*worker
	workloads *workloads
	registry  *registry
	certPath  string
}

type runningManager struct {
	*manager.Manager
	stop func()
}

func (c *cluster) succeeds(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, workloads: &workloads{}, registry: newRegistry(t), certPath: t.TempDir()}
	record, err := ca.NewCluster(model.DefaultClusterSpec(), time.Now())
	c.succeeds(err)
	id, node, err := ca.FirstManager(record, "m1", model.AvailabilityDrain, time.Now())
	c.succeeds(err)
	c.startManager(manager.Config{Identity: id, Bootstrap: &manager.Bootstrap{Cluster: record, Node: node}})
	for _, name := range []string{"m2", "m3"} {
		first := c.addrs()[:1]
		c.startManager(manager.Config{Identity: c.join(model.RoleManager, name), JoinVia: func() []string { return first }})
	}
	for i := range 3 {
		c.workers = append(c.workers, c.startWorker(i, c.join(model.RoleWorker, fmt.Sprint("w", i+1))))
	}
	testwait.Until(t, "the cluster forms", c.isFormed)
	c.issueCertificate()
	t.Cleanup(c.logTasks)
	return c
}

// logTasks adds the managers' view to the report of a failure.
func (c *cluster) logTasks() {
	byRevision := func(a, b runningManager) int { return cmp.Compare(a.View().Revision(), b.View().Revision()) }
	view := slices.MaxFunc(c.managers, byRevision).View()
	for t := range view.Tasks() {
		on, _ := view.Node(t.Node)
		c.t.Logf("%s v%d on %s (%s): desired %s, is %s %q", t.ShortName(), t.SpecVersion, on.Name(), on.Status.State,
			t.Desired, t.Status.State, t.Status.Message)
	}
}

// run calls a function in the background, and returns a function that stops it.
func (c *cluster) run(do func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { do(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	c.t.Cleanup(stop)
	return stop
}

func (c *cluster) startManager(config manager.Config) {
	config.DataDir, config.ListenAddr = c.t.TempDir(), "127.0.0.1:0"
	m, err := manager.New(config)
	c.succeeds(err)
	stop := c.run(func(ctx context.Context) {
		if err := m.Run(ctx); err != nil {
			c.t.Errorf("manager %s: %v", m.Addr(), err)
		}
	})
	c.managers = append(c.managers, runningManager{m, stop})
	select {
	case <-m.Ready():
	case <-time.After(testwait.Limit):
		c.t.Fatal("a manager has not become ready")
	}
}

func (c *cluster) addrs() (addrs []string) {
	for _, m := range c.managers {
		addrs = append(addrs, m.Addr().String())
	}
	return addrs
}

func (c *cluster) join(role model.Role, name string) *ca.Identity {
	record, _ := c.managers[0].View().Cluster()
	token, _ := ca.TokenFor(record, role)
	availability := model.AvailabilityActive
	if role == model.RoleManager { // it has no agent
		availability = model.AvailabilityDrain
	}
	joined, err := ca.Join(c.t.Context(), c.addrs()[:1], token, name, availability)
	c.succeeds(err)
	return joined.Identity
}

func (c *cluster) isFormed() bool {
	members, ready := c.managers[0].Raft().Members, 0
	for n := range c.managers[0].View().Nodes() {
		if n.Status.State == model.NodeReady {
			ready++
		}
	}
	lacksVote := func(m raftnode.Member) bool { return !m.Voter }
	return ready == len(c.workers) && len(members) == len(c.managers) && !slices.ContainsFunc(members, lacksVote)
}

func (c *cluster) issueCertificate() {
	cert, key, root, err := ca.AdminCert(c.t.Context(), socket{m: c.managers[0].Manager})
	c.succeeds(err)
	for name, data := range map[string][]byte{"cert.pem": cert, "key.pem": key, "ca.pem": root} {
		c.succeeds(os.WriteFile(filepath.Join(c.certPath, name), data, 0o600))
	}
}

// socket stands for a daemon's socket, and only issues certificates.
type socket struct {
	grpc.ClientConnInterface
	m *manager.Manager
}

func (s socket) Invoke(ctx context.Context, _ string, req, reply any, _ ...grpc.CallOption) error {
	renew, ok := req.(*pb.RenewRequest)
	if !ok {
		return errors.ErrUnsupported
	}
	admin := ca.Peer{Subject: ca.Subject{Kind: ca.KindAdmin}, Local: true}
	cert, err := s.m.CAServer().AdminCert(rpcauth.WithPeer(ctx, admin), renew)
	if err == nil {
		proto.Merge(reply.(proto.Message), cert)
	}
	return err
}
