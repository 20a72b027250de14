package daemon

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	maxExecs        = 1024
	maxExecSize     = 256 << 10        // of one command with its variables, in bytes
	execIdleTimeout = 10 * time.Minute // after that, a command that does not run may be dropped
)

// execTable has the commands that PrepareExec has stored. Docker's API needs it, because there a command is created,
// started, resized and inspected in separate calls. The zero value is empty.
type execTable struct {
	mu   sync.Mutex
	byID map[string]*preparedExec
}

type preparedExec struct {
	*pb.PreparedExec
	service   string               // of its task; empty in a standalone container
	idleSince time.Time            // the time of its preparation or its end
	resize    func(*pb.WindowSize) // nil unless its process runs
}

func (s *localServer) PrepareExec(ctx context.Context, start *pb.ExecStart) (*pb.PreparedExec, error) {
	if len(start.GetCommand()) == 0 || proto.Size(start) > maxExecSize {
		return nil, badRequest(errors.New("an exec needs a command, of at most 256 KiB with its variables"))
	}
	_, sb, err := s.findRunningSandbox(ctx, start.GetRef())
	if err != nil {
		return nil, err
	}
	start = proto.CloneOf(start)
	var node model.NodeID
	if m := s.d.currentMember(); m != nil {
		node = m.id.NodeID()
	}
	start.Ref, start.Prepared = string(sb.ID), relay.NewExecID(node) // Prepared is the command's id
	return s.d.execs.add(start, serviceOfTask(sb), time.Now())
}

func (s *localServer) GetExec(ctx context.Context, req *pb.ObjectRef) (*pb.PreparedExec, error) {
	if err := s.d.execs.checkOwn(ctx, req.GetRef()); err != nil {
		return nil, err
	}
	return s.d.execs.update(req.GetRef(), func(*preparedExec) {})
}

func (s *localServer) ResizeExec(ctx context.Context, req *pb.ResizeExecRequest) (*pb.PreparedExec, error) {
	if err := s.d.execs.checkOwn(ctx, req.GetId()); err != nil {
		return nil, err
	}
	var resize func(*pb.WindowSize)
	m, err := s.d.execs.update(req.GetId(), func(x *preparedExec) { x.Start.Size, resize = req.GetSize(), x.resize })
	if resize != nil {
		resize(req.GetSize())
	}
	return m, err
}

// add stores a command. If the table is full, the one that has ended first makes room.
func (t *execTable) add(start *pb.ExecStart, service string, now time.Time) (*pb.PreparedExec, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var oldest *preparedExec
	for id, x := range t.byID {
		if !x.Running && now.Sub(x.idleSince) > execIdleTimeout {
			delete(t.byID, id)
		} else if x.Exit != nil && (oldest == nil || x.idleSince.Before(oldest.idleSince)) {
			oldest = x
		}
	}
	switch {
	case t.byID == nil:
		t.byID = map[string]*preparedExec{}
	case len(t.byID) < maxExecs: // there is room
	case oldest == nil:
		return nil, status.Errorf(codes.ResourceExhausted, "%d commands run or wait on this node: try later", maxExecs)
	default:
		delete(t.byID, oldest.Id)
	}
	x := &preparedExec{PreparedExec: &pb.PreparedExec{Id: start.GetPrepared(), Start: start}, service: service, idleSince: now}
	t.byID[x.Id] = x
	return proto.CloneOf(x.PreparedExec), nil
}

// update calls f for a command with the table locked, and returns a copy of the result.
func (t *execTable) update(id string, f func(*preparedExec)) (*pb.PreparedExec, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	x := t.byID[id]
	if x == nil {
		return nil, status.Errorf(codes.NotFound, "no prepared command %q: prepare it again", id)
	}
	f(x)
	return proto.CloneOf(x.PreparedExec), nil
}

// checkOwn refuses a command outside the stacks of the caller's certificate.
func (t *execTable) checkOwn(ctx context.Context, id string) error {
	var service string
	if _, err := t.update(id, func(x *preparedExec) { service = x.service }); err != nil {
		return err
	}
	return rpcauth.CheckOwn(ctx, "service", service)
}

// markRunning marks a command as running. It refuses a second start.
func (t *execTable) markRunning(id string) error {
	startedBefore := false
	_, err := t.update(id, func(x *preparedExec) {
		startedBefore = x.Running || x.Exit != nil
		x.Running = x.Exit == nil
	})
	if startedBefore {
		return status.Errorf(codes.FailedPrecondition, "command %s has been started before", id)
	}
	return err
}

// setResizeFunc calls resize with the current size of a command's terminal, and registers it for each later size.
func (t *execTable) setResizeFunc(id string, resize func(*pb.WindowSize)) {
	if m, _ := t.update(id, func(x *preparedExec) { x.resize = resize }); m.GetStart().GetSize() != nil {
		resize(m.GetStart().GetSize())
	}
}

func (t *execTable) markExited(id string, result *pb.ExecExit) {
	_, _ = t.update(id, func(x *preparedExec) {
		x.Running = false
		x.Exit = result
		x.resize = nil
		x.idleSince = time.Now()
	})
}
