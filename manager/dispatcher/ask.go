package dispatcher

import (
	"context"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// askTimeout limits the time for an agent's answer.
const askTimeout = 10 * time.Second

// maxQuestions limits the open questions to one agent, which answers each in a goroutine.
const maxQuestions = 1024

// asked is a question without an answer yet.
type asked struct {
	q         *pb.Question
	answer    chan *pb.Answer // has capacity for the only answer
	abandoned atomic.Bool     // its caller no longer waits
}

// Diff makes a node compare its kernel state with the desired state. This manager must hold the node's session.
func (s *Server) Diff(ctx context.Context, node swarmnet.NodeID) (*pb.NodeDiff, error) {
	a, err := s.ask(ctx, node, &pb.Question{What: &pb.Question_Diff{Diff: true}})
	return a.GetDiff(), err
}

// Ask sends a question to an agent. This manager must hold the node's session.
func (s *Server) Ask(ctx context.Context, req *pb.AskRequest) (*pb.Answer, error) {
	return s.ask(ctx, swarmnet.NodeID(req.GetNode()), &pb.Question{What: req.GetQuestion().GetWhat()})
}

// ask sends a question to an agent. It returns when the agent answers or its session ends.
func (s *Server) ask(ctx context.Context, node swarmnet.NodeID, q *pb.Question) (*pb.Answer, error) {
	n, _ := s.cfg.Backend.View().Node(node)
	ctx, cancel := context.WithTimeout(ctx, askTimeout+n.Description.ConnectGrace()) // it may have to call back
	defer cancel()
	s.mu.Lock()
	ss := s.sessions[node]
	s.mu.Unlock()
	gone := status.Error(codes.Unavailable, "the node has no session with this manager: is it up? see `swarmnet node ls`")
	if ss == nil || ss.questions == nil {
		return nil, gone
	}
	x := &asked{q: q, answer: make(chan *pb.Answer, 1)}
	defer x.abandoned.Store(true)
	select {
	case ss.questions <- x:
	case <-ss.done:
		return nil, gone
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	select {
	case a := <-x.answer:
		if why := a.GetError(); why != "" {
			return nil, status.Error(codes.FailedPrecondition, "the node cannot say: "+why)
		}
		return a, nil
	case <-ss.done:
		return nil, gone
	case <-ctx.Done():
		return nil, status.Error(codes.DeadlineExceeded, "the node does not answer: does its daemon run the same version?")
	}
}

// put sends a question and remembers its caller. Only the goroutine that serves the session may call put and answered.
func (ss *session) put(x *asked) error {
	maps.DeleteFunc(ss.waiting, func(_ uint64, x *asked) bool { return x.abandoned.Load() })
	if len(ss.waiting) >= maxQuestions {
		why := fmt.Sprintf("it has %d open questions, and more are not possible: try again", maxQuestions)
		x.answer <- &pb.Answer{What: &pb.Answer_Error{Error: why}}
		return nil
	}
	ss.lastQuestion++
	x.q.Id = ss.lastQuestion
	if ss.waiting == nil {
		ss.waiting = map[uint64]*asked{}
	}
	ss.waiting[x.q.Id] = x
	return ss.transmit(&pb.ManagerMessage{Message: &pb.ManagerMessage_Question{Question: x.q}})
}

func (ss *session) answered(a *pb.Answer) {
	if x := ss.waiting[a.GetId()]; x != nil {
		x.answer <- a
		delete(ss.waiting, a.GetId())
	}
}
