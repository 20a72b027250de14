package manager

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// running is a manager that runs in the test's process.
type running struct {
	*Manager
	cfg  Config
	stop func() error // ends it and waits
	// ended is closed when the manager has ended.
	ended   chan struct{}
	mayFail bool
}

func logger() *slog.Logger {
	if os.Getenv("SWARMNET_TEST_LOG") == "" {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

var addrs atomic.Uint32

// ownAddr returns a loopback address that no other manager and no client uses, so that a manager gets the same port
// after a restart.
func ownAddr() string {
	n := addrs.Add(1)
	return fmt.Sprintf("127.77.%d.%d:0", n/250, 1+n%250)
}

func start(t *testing.T, cfg Config) *running {
	t.Helper()
	if cfg.ListenAddr == "" {
		cfg.ListenAddr = ownAddr()
	}
	if cfg.DataDir == "" {
		cfg.DataDir = t.TempDir()
	}
	cfg.auditEvery = 20
	cfg.Logger = logger().With("manager", model.ShortID(cfg.Identity.NodeID()))
	m, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	cfg.ListenAddr = m.Addr().String()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	r := &running{Manager: m, cfg: cfg, ended: make(chan struct{})}
	go func() { done <- m.Run(ctx); close(r.ended) }()
	r.stop = sync.OnceValue(func() error { cancel(); return <-done })
	t.Cleanup(func() {
		if err := r.stop(); err != nil && !r.mayFail {
			t.Errorf("manager %s: %v", m.Addr(), err)
		}
	})
	return r
}

// restart restarts a manager with the data on its disk.
func (r *running) restart(t *testing.T) *running {
	t.Helper()
	r.stop()
	return start(t, r.cfg)
}

// initCluster creates a cluster with long timeouts, so that a slow node does not count as down.
func initCluster(t *testing.T) *running {
	t.Helper()
	return initClusterWith(t, time.Minute, time.Hour)
}

// initClusterWith creates a cluster in which a node is disconnected after three heartbeat periods without a message,
// and down after a further downAfter.
func initClusterWith(t *testing.T, heartbeat, downAfter time.Duration) *running {
	t.Helper()
	return initFrom(t, heartbeat, downAfter, Config{})
}

// initAtLevel creates a cluster with a first manager that allows it to rise to the given feature level.
func initAtLevel(t *testing.T, level uint32) *running {
	t.Helper()
	return initFrom(t, time.Minute, time.Hour, Config{MaxLevel: level})
}

func initFrom(t *testing.T, heartbeat, downAfter time.Duration, cfg Config) *running {
	t.Helper()
	spec := model.DefaultClusterSpec()
	spec.HeartbeatPeriod = heartbeat
	spec.DownAfter = downAfter
	c, err := ca.NewCluster(spec, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	id, node, err := ca.FirstManager(c, "m1", model.AvailabilityActive, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	cfg.Identity, cfg.Bootstrap = id, &Bootstrap{Cluster: c, Node: node}
	m := start(t, cfg)
	m.waitReady(t)
	return m
}

func (r *running) waitReady(t *testing.T) {
	t.Helper()
	select {
	case <-r.Ready():
	case <-time.After(testwait.Limit):
		t.Fatal("the manager did not become ready")
	}
}

func (r *running) token(t *testing.T, role model.Role) string {
	t.Helper()
	c, _ := r.View().Cluster()
	s, ok := ca.TokenFor(c, role)
	if !ok {
		t.Fatal("no token")
	}
	return s
}

func (r *running) enrol(t *testing.T, role model.Role, hostname string) *ca.Identity {
	t.Helper()
	j, err := ca.Join(t.Context(), []string{r.Addr().String()}, r.token(t, role), hostname, model.AvailabilityActive)
	if err != nil {
		t.Fatal(err)
	}
	return j.Identity
}

// addManager adds another manager and waits until it has a vote.
func (r *running) addManager(t *testing.T, hostname string) *running {
	t.Helper()
	id := r.enrol(t, model.RoleManager, hostname)
	m := start(t, Config{Identity: id, JoinVia: via(r.Addr().String())})
	m.waitReady(t)
	testwait.NoError(t, hostname+" has a vote", func() error {
		for _, p := range m.Raft().Members {
			if p.NodeID == string(id.NodeID()) && p.Voter {
				return nil
			}
		}
		return fmt.Errorf("members: %+v", m.Raft().Members)
	})
	return m
}

// admin connects to a manager with an admin certificate.
func (r *running) admin(t *testing.T) pb.ControlClient {
	t.Helper()
	return pb.NewControlClient(r.connect(t, adminIdentity(t, r)))
}

// connect connects to a manager in the same way as another manager of the same version.
func (r *running) connect(t *testing.T, id *ca.Identity) *grpc.ClientConn {
	t.Helper()
	return r.connectWith(t, append(id.DialOptions(), r.levelOptions()...))
}

func (r *running) connectWith(t *testing.T, opts []grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+r.Addr().String(), opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// refused reports whether a message could not be sent on a stream. If the other side has ended the stream, refused
// returns false, because the next Recv returns the status.
func refused(err error) bool { return err != nil && !errors.Is(err, io.EOF) }

// fakeAgent reports every assigned task as running without starting it.
type fakeAgent struct {
	id   *ca.Identity
	mu   sync.Mutex
	set  model.AssignmentSet
	acks uint64
	err  error
	done chan struct{}
	mute bool // it does not acknowledge its sets
	// output is that of each of its tasks. If it is nil, the agent does not know questions about output.
	output []string
}

func startAgent(t *testing.T, id *ca.Identity, via *running) *fakeAgent {
	t.Helper()
	a := &fakeAgent{id: id, set: model.EmptyAssignmentSet(), done: make(chan struct{})}
	ctx, cancel := context.WithCancel(context.Background())
	conn := via.connect(t, id)
	go func() {
		defer close(a.done)
		err := a.run(ctx, conn)
		a.mu.Lock()
		a.err = err
		a.mu.Unlock()
	}()
	t.Cleanup(func() { cancel(); <-a.done })
	return a
}

func (a *fakeAgent) run(ctx context.Context, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewDispatcherClient(conn).Session(ctx)
	if err != nil {
		return err
	}
	desc := model.NodeDescription{Hostname: "agent", APIAddr: "127.0.0.1:1", UnderlayMTU: 1500, FeatureLevel: version.FeatureLevel}
	if err := stream.Send(&pb.AgentMessage{Message: &pb.AgentMessage_Hello{Hello: &pb.Hello{Description: wire.NodeDescriptionToProto(desc)}}}); err != nil {
		_, err = stream.Recv() // Send only returns EOF; Recv returns the status
		return err
	}
	msgs, errs := make(chan *pb.ManagerMessage), make(chan error, 1)
	go func() {
		for {
			m, err := stream.Recv()
			if err != nil {
				errs <- err
				return
			}
			select {
			case msgs <- m:
			case <-ctx.Done():
				errs <- ctx.Err()
				return
			}
		}
	}()
	beat := time.NewTicker(100 * time.Millisecond)
	defer beat.Stop()
	for {
		var out *pb.AgentMessage
		select {
		case err := <-errs:
			return err
		case <-beat.C:
			out = &pb.AgentMessage{Message: &pb.AgentMessage_Heartbeat{Heartbeat: &pb.Heartbeat{}}}
		case m := <-msgs:
			if out, err = a.receive(m); err != nil {
				return err
			}
		}
		for _, m := range []*pb.AgentMessage{out, a.applied()} {
			if m == nil {
				continue
			}
			if err := stream.Send(m); err != nil {
				for { // the receiving goroutine gets the status
					select {
					case err := <-errs:
						return err
					case <-msgs:
					}
				}
			}
		}
	}
}

func (a *fakeAgent) receive(m *pb.ManagerMessage) (*pb.AgentMessage, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case m.GetComplete() != nil:
		set, err := wire.AssignmentSetFromProto(m.GetComplete())
		if err != nil {
			return nil, err
		}
		a.set = set
	case m.GetDelta() != nil:
		d, err := wire.DeltaFromProto(m.GetDelta())
		if err != nil {
			return nil, err
		}
		if d.From != a.set.Revision {
			return nil, fmt.Errorf("a gap: the delta is from %d, the set is of %d", d.From, a.set.Revision)
		}
		a.set = d.Apply(a.set)
	case m.GetQuestion() != nil:
		return &pb.AgentMessage{Message: &pb.AgentMessage_Answer{Answer: a.answer(m.GetQuestion())}}, nil
	case m.GetStatusesCommitted() != nil:
		a.acks = m.GetStatusesCommitted().GetCount()
		return nil, nil
	}
	var updates []*pb.TaskStatusUpdate
	for _, t := range a.set.Tasks {
		want := model.TaskRunning
		if t.Desired >= model.DesireShutdown {
			want = model.TaskShutdown
		}
		if t.Desired >= model.DesireRunning && t.Status.State < want {
			st := wire.TaskStatusToProto(model.TaskStatus{State: want, At: time.Now()})
			updates = append(updates, &pb.TaskStatusUpdate{Task: string(t.ID), Status: st})
		}
	}
	if len(updates) == 0 {
		return nil, nil
	}
	return &pb.AgentMessage{Message: &pb.AgentMessage_TaskStatuses{TaskStatuses: &pb.TaskStatuses{Updates: updates}}}, nil
}

// answer returns one line of the output at a time.
func (a *fakeAgent) answer(q *pb.Question) *pb.Answer {
	if a.output == nil || q.GetLogs() == nil {
		return &pb.Answer{Id: q.GetId(), What: &pb.Answer_Error{Error: "unknown question"}}
	}
	l := &pb.LogsAnswer{Since: timestamppb.New(time.Unix(1, 0)), Skip: q.GetLogs().GetSkip()}
	if int(l.Skip) < len(a.output) {
		l.Lines = []*pb.LogChunk{{Data: []byte(a.output[l.Skip])}}
		l.Skip++
	}
	l.More = int(l.Skip) < len(a.output)
	return &pb.Answer{Id: q.GetId(), What: &pb.Answer_Logs{Logs: l}}
}

func (a *fakeAgent) prints(lines ...string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.output = append(a.output, lines...)
}

// applied acknowledges the newest set. Repeated acknowledgements have no effect.
func (a *fakeAgent) applied() *pb.AgentMessage {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mute || a.set.Revision == 0 {
		return nil
	}
	return &pb.AgentMessage{Message: &pb.AgentMessage_Applied{Applied: &pb.Applied{Revision: a.set.Revision}}}
}

func (a *fakeAgent) hush(mute bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mute = mute
}

func (a *fakeAgent) state() (model.AssignmentSet, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.set, a.err
}

// via returns a Config.JoinVia with one address.
func via(addr string) func() []string { return func() []string { return []string{addr} } }
