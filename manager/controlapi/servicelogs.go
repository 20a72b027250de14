package controlapi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sort"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// LogsFunc requests output of a task from its node.
type LogsFunc func(ctx context.Context, n model.Node, q *pb.LogsQuestion) (*pb.LogsAnswer, error)

const (
	// logsAtOnce limits the questions of one call that are open at the same time.
	logsAtOnce = 8
	// mergeSize is the output that a call holds while it merges, in octets. Each task gets an equal share.
	mergeSize = 16 << 20
	// recordOverhead is the least number of bytes that a node stores with each line.
	recordOverhead = 30
	// The pause between two questions about a followed task grows from shortLogsPause to longLogsPause while there is no
	// new output.
	shortLogsPause = 250 * time.Millisecond
	longLogsPause  = 2 * time.Second
)

// logsCall is a running call of ServiceLogs.
type logsCall struct {
	s     *Server
	req   *pb.ServiceLogsRequest
	ask   LogsFunc
	slots chan struct{} // has an item for each open question

	mu     sync.Mutex // also orders the messages of the stream
	stream pb.Control_ServiceLogsServer
	failed map[model.NodeID]bool // nodes whose last question failed
}

// ServiceLogs streams the output of a service's tasks from their nodes.
func (s *Server) ServiceLogs(req *pb.ServiceLogsRequest, stream pb.Control_ServiceLogsServer) error {
	v, err := s.read(stream.Context())
	if err != nil {
		return err
	}
	ref, only := req.GetService(), model.Task{}
	if req.GetTask() != "" {
		if only, err = found(v.FindTask(req.GetTask())); err != nil {
			return err
		}
		if ref == "" {
			ref = string(only.In())
		}
	}
	service, err := findOwn(stream.Context(), v, (*state.State).FindService, ref)
	if err != nil {
		return err
	}
	if only.ID != "" && only.In() != service.ID {
		return status.Errorf(codes.InvalidArgument, "task %s does not belong to service %s", only.Name(), service.Spec.Name)
	}
	_ = grpc.SendHeader(stream.Context(), nil) // tells the client that the request is accepted
	ask, done := s.b.NodeLogs()
	defer done()
	c := &logsCall{s: s, req: req, ask: ask, slots: make(chan struct{}, logsAtOnce), stream: stream, failed: map[model.NodeID]bool{}}
	g, ctx := panics.WithContext(stream.Context())
	begun := map[model.TaskID]bool{}
	for first := true; ; first = false {
		over := c.isOver(time.Now())
		changed := s.b.Changed()
		v = s.b.View()
		var logs []*taskLog
		for t := range v.TasksByService(service.ID) {
			if begun[t.ID] || only.ID != "" && t.ID != only.ID || t.Node == "" || t.Status.State < model.TaskStarting {
				continue
			}
			begun[t.ID] = true
			q := &pb.LogsQuestion{Task: string(t.ID), Tail: req.GetTail(), Since: req.GetSince(), Until: req.GetUntil()}
			logs = append(logs, &taskLog{task: t, next: q})
		}
		if first {
			if err := c.merge(ctx, logs); err != nil || !req.GetFollow() {
				return err
			}
		}
		for _, l := range logs {
			g.Go(func() error { return c.follow(ctx, l) })
		}
		maps.DeleteFunc(begun, func(id model.TaskID, _ bool) bool { _, ok := v.Task(id); return !ok })
		_, further := v.Service(service.ID) // whether further tasks may begin
		if only.ID != "" {
			_, further = v.Task(only.ID)
			further = further && !begun[only.ID]
		}
		if !further || over {
			return g.Wait()
		}
		select {
		case <-ctx.Done():
			return g.Wait()
		case <-changed:
		case <-c.whenOver():
		}
	}
}

// isOver reports whether the requested time range has ended at a time.
func (c *logsCall) isOver(at time.Time) bool {
	return c.req.GetUntil() != nil && !at.Before(c.req.GetUntil().AsTime())
}

// whenOver returns a timer for the end of the requested time range, or nil if it has none.
func (c *logsCall) whenOver() <-chan time.Time {
	if c.req.GetUntil() == nil {
		return nil
	}
	return time.After(time.Until(c.req.GetUntil().AsTime()))
}

// taskLog is the position of a call in the output of one task.
type taskLog struct {
	task     model.Task
	nodeName string
	next     *pb.LogsQuestion
	lines    []*pb.LogChunk // fetched, but not sent yet
	fetched  uint64         // stored size of all fetched lines
	more     bool           // the node has further lines already
	ended    bool           // the task or the requested time had ended before the last question
}

// kept returns the maximum size of the output that the task's node keeps.
func (l *taskLog) kept() uint64 {
	kept := limits.LogWithDefaults(cmp.Or(l.task.Spec.Container, &model.Container{}).Log)
	return max(kept.MaxSizeBytes, limits.SmallLogSize) * uint64(max(kept.MaxFiles, limits.SmallLogFiles))
}

// merge sends the existing output of tasks, ordered by time.
func (c *logsCall) merge(ctx context.Context, logs []*taskLog) error {
	g := panics.WithLimit(logsAtOnce)
	for _, l := range logs {
		l.next.MaxSize = uint32(mergeSize / len(logs))
		g.Go(func() error { return c.fetch(ctx, l) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	var queue []*taskLog // the log with the oldest line is last
	enqueue := func(l *taskLog) {
		if len(l.lines) > 0 {
			at := l.lines[0].GetAt().AsTime()
			i := sort.Search(len(queue), func(i int) bool { return queue[i].lines[0].GetAt().AsTime().Before(at) })
			queue = slices.Insert(queue, i, l)
		}
	}
	for _, l := range logs {
		enqueue(l)
	}
	for len(queue) > 0 {
		l := queue[len(queue)-1]
		queue = queue[:len(queue)-1]
		if err := c.sendLine(l); err != nil {
			return err
		}
		if len(l.lines) == 0 && l.more && l.fetched <= l.kept() { // a task that writes fast must not hold the call
			if err := c.fetch(ctx, l); err != nil {
				return err
			}
		}
		enqueue(l)
	}
	return nil
}

// follow sends the further output of a task, until the task has ended.
func (c *logsCall) follow(ctx context.Context, l *taskLog) error {
	for pause := time.Duration(0); l.more || !l.ended; {
		if !wake.Sleep(ctx, pause) {
			return nil
		}
		if err := c.fetch(ctx, l); err != nil {
			return err
		}
		switch {
		case l.more:
			pause = 0
		case len(l.lines) > 0 || pause == 0:
			pause = shortLogsPause
		default:
			pause = min(2*pause, longLogsPause)
		}
		for len(l.lines) > 0 {
			if err := c.sendLine(l); err != nil {
				return err
			}
		}
	}
	return nil
}

// fetch asks a task's node for the next lines. If the node fails, the client is told once. fetch returns an error only
// if the stream fails.
func (c *logsCall) fetch(ctx context.Context, l *taskLog) error {
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-ctx.Done():
		return nil
	}
	v := c.s.b.View()
	t, hasTask := v.Task(l.task.ID)
	n, hasNode := v.Node(l.task.Node)
	l.more, l.ended = false, !hasTask || !hasNode || t.Status.State.Terminal() || c.isOver(time.Now())
	if !hasNode {
		return nil // its output is gone with it
	}
	var a *pb.LogsAnswer
	why := status.Errorf(codes.Unavailable, "the node is %s", n.Status.State)
	if n.Status.State == model.NodeReady {
		a, why = c.ask(ctx, n, l.next)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil || why != nil && c.failed[n.ID] {
		return nil
	}
	if why != nil {
		c.failed[n.ID] = true
		return c.stream.Send(&pb.ServiceLogLine{Node: string(n.ID), NodeName: n.Name(), Error: status.Convert(why).Message()})
	}
	delete(c.failed, n.ID)
	l.nodeName, l.lines, l.more = n.Name(), a.GetLines(), a.GetMore()
	tooLate := func(line *pb.LogChunk) bool { return c.isOver(line.GetAt().AsTime()) }
	if i := slices.IndexFunc(l.lines, tooLate); i >= 0 { // nothing before until follows
		l.lines, l.more, l.ended = l.lines[:i], false, true
	}
	for _, line := range l.lines {
		l.fetched += uint64(len(line.GetData())) + recordOverhead
	}
	l.next.Tail, l.next.Since, l.next.Skip = 0, a.GetSince(), a.GetSkip()
	return nil
}

// sendLine sends the first fetched line of a task.
func (c *logsCall) sendLine(l *taskLog) error {
	line := l.lines[0]
	l.lines = l.lines[1:]
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stream.Send(&pb.ServiceLogLine{
		Task: string(l.task.ID), TaskName: l.task.Name(), Node: string(l.task.Node), NodeName: l.nodeName,
		Data: line.GetData(), Stderr: line.GetStderr(), At: line.GetAt(),
	})
}
