package dispatcher

import (
	"context"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// callTimeout limits the time for an agent's answer.
const callTimeout = 10 * time.Second

// maxPendingCalls limits the open node RPCs to one agent, which answers each in a goroutine.
const maxPendingCalls = 1024

// nodeCall is a node RPC that has no answer yet. A manager sends it to the agent over the session, as a pb.Question.
type nodeCall struct {
	request   *pb.Question
	answer    chan *pb.Answer // has capacity for the only answer
	abandoned atomic.Bool     // its caller no longer waits
}

// Diff makes a node compare its kernel state with the desired state. This manager must hold the node's session.
func (s *Server) Diff(ctx context.Context, node model.NodeID) (*pb.NodeDiff, error) {
	a, err := s.callNode(ctx, node, &pb.Question{What: &pb.Question_Diff{Diff: true}})
	return a.GetDiff(), err
}

// Ask sends a node RPC to an agent and returns its answer. This manager must hold the node's session.
func (s *Server) Ask(ctx context.Context, req *pb.AskRequest) (*pb.Answer, error) {
	// The question is copied without its id, because each session numbers its own.
	return s.callNode(ctx, model.NodeID(req.GetNode()), &pb.Question{What: req.GetQuestion().GetWhat()})
}

// callNode sends a node RPC to an agent. It returns when the agent answers or its session ends.
func (s *Server) callNode(ctx context.Context, node model.NodeID, q *pb.Question) (*pb.Answer, error) {
	n, _ := s.cfg.Backend.View().Node(node)
	// The node may have to open a connection back to this manager.
	ctx, cancel := context.WithTimeout(ctx, callTimeout+n.Description.ConnectGrace())
	defer cancel()
	s.mu.Lock()
	ss := s.sessions[node]
	s.mu.Unlock()
	errNoSession := status.Error(codes.Unavailable,
		"the node has no session with this manager: is it up? see `swarmnet node ls`")
	if ss == nil || ss.newCalls == nil { // a placeholder for a lost session has none
		return nil, errNoSession
	}
	call := &nodeCall{request: q, answer: make(chan *pb.Answer, 1)}
	defer call.abandoned.Store(true)
	select {
	case ss.newCalls <- call:
	case <-ss.done:
		return nil, errNoSession
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	select {
	case a := <-call.answer:
		if reason := a.GetError(); reason != "" {
			return nil, status.Error(codes.FailedPrecondition, "the node cannot say: "+reason)
		}
		return a, nil
	case <-ss.done:
		return nil, errNoSession
	case <-ctx.Done():
		return nil, status.Error(codes.DeadlineExceeded, "the node does not answer: does its daemon run the same version?")
	}
}

// sendCall sends a node RPC and remembers its caller. Only the goroutine that serves the session may call sendCall and
// deliverAnswer.
func (ss *session) sendCall(call *nodeCall) error {
	maps.DeleteFunc(ss.pendingCalls, func(_ uint64, call *nodeCall) bool { return call.abandoned.Load() })
	if len(ss.pendingCalls) >= maxPendingCalls {
		why := fmt.Sprintf("it has %d open questions, and more are not possible: try again", maxPendingCalls)
		call.answer <- &pb.Answer{What: &pb.Answer_Error{Error: why}}
		return nil
	}
	ss.lastCallID++
	call.request.Id = ss.lastCallID
	if ss.pendingCalls == nil {
		ss.pendingCalls = map[uint64]*nodeCall{}
	}
	ss.pendingCalls[call.request.Id] = call
	return ss.transmit(&pb.ManagerMessage{Message: &pb.ManagerMessage_Question{Question: call.request}})
}

func (ss *session) deliverAnswer(a *pb.Answer) {
	if call := ss.pendingCalls[a.GetId()]; call != nil {
		call.answer <- a
		delete(ss.pendingCalls, a.GetId())
	}
}
