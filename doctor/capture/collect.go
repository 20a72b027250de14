package capture

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// Period is the time between two questions to a node that has no packets waiting.
	Period = 100 * time.Millisecond
	// holdFor is how long a packet waits for older ones of other nodes.
	holdFor = 2 * Period
	// maxHeld limits the waiting packets, in octets. It keeps a chunk below gRPC's default limit.
	maxHeld = 1 << 20
	// maxAnswers limits the answers of all nodes together, in octets.
	maxAnswers = 8 << 20
	// lastFetch limits the time for fetching the packets that the nodes have at the end.
	lastFetch = 3 * time.Second
)

// Node is a node with sandboxes of the target.
type Node struct {
	Name  string
	Tasks map[string]string // names by id
}

// Target is the object of a capture.
type Target interface {
	// Nodes returns the current nodes, or nil if the target has ended for good. changed may be nil.
	Nodes() (nodes map[model.NodeID]Node, changed <-chan struct{})
	Ask(context.Context, model.NodeID, *pb.CaptureQuestion) (*pb.CaptureAnswer, error)
}

// collector is one capture.
type collector struct {
	target  Target
	filter  *pb.CaptureFilter
	reports chan report
	running *panics.ErrGroup

	// Only the goroutine of Run uses the rest.
	file     *file
	fetchers map[model.NodeID]*fetcher
	ending   string           // the reason, while the last packets are fetched
	deadline <-chan time.Time // of the duration, then of the last fetch
	sent     time.Time        // of the last chunk
}

// Run captures until a bound of the request is reached, the target ends, ctx ends or send fails. Its errors have a
// gRPC status.
func Run(ctx context.Context, req *pb.CaptureRequest, target Target, send func(*pb.CaptureChunk) error) error {
	if err := Validate(req); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	if nodes, _ := target.Nodes(); nodes == nil {
		return status.Errorf(codes.FailedPrecondition, "%s is not running", req.GetTarget())
	}
	c := &collector{
		target: target, filter: req.GetFilter(), reports: make(chan report),
		file: newFile(req), fetchers: map[model.NodeID]*fetcher{},
	}
	c.running, ctx = panics.WithContext(ctx)
	defer c.running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tick, changed := time.Tick(Period), c.assign(ctx)
	for c.file.end == "" {
		select {
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		case <-changed:
			changed = c.assign(ctx)
			continue
		case r := <-c.reports:
			r.from.heard, r.from.idle, r.from.failing = true, r.last, r.answer == nil
			c.file.add(r, time.Now())
			if c.file.heldSize < maxHeld {
				continue
			}
			c.file.release(time.Now())
		case <-c.deadline:
			if c.ending != "" {
				c.finish()
			}
			c.end(EndDuration)
			c.assign(ctx)
		case <-tick:
			if changed == nil {
				c.assign(ctx)
			}
			c.file.release(time.Now().Add(-holdFor))
			if c.ending != "" && c.all(func(f *fetcher) bool { return f.idle }) {
				c.finish()
			}
		}
		if err := c.flush(send); err != nil {
			return err
		}
	}
	return nil
}

// assign gives each fetcher its current tasks, and starts those of new nodes.
func (c *collector) assign(ctx context.Context) (changed <-chan struct{}) {
	nodes, changed := c.target.Nodes()
	if nodes == nil {
		c.end(EndGone)
	}
	if c.ending != "" {
		nodes = nil
	}
	for id, n := range nodes {
		if c.fetchers[id] == nil {
			f := &fetcher{c: c, id: id, name: n.Name, orders: make(chan order, 1)}
			c.fetchers[id] = f
			c.running.Go(func() error { f.run(ctx); return nil })
		}
	}
	for id, f := range c.fetchers {
		f.assign(order{nodes[id].Tasks, len(c.fetchers)})
	}
	return changed
}

func (c *collector) all(is func(*fetcher) bool) bool {
	for _, f := range c.fetchers {
		if !is(f) {
			return false
		}
	}
	return true
}

// end begins the last fetch.
func (c *collector) end(reason string) {
	if c.ending == "" {
		c.ending, c.deadline = reason, time.After(lastFetch)
	}
}

// finish ends the file after the last fetch.
func (c *collector) finish() {
	for _, f := range c.fetchers {
		if !f.idle && !f.failing {
			c.file.gaps = append(c.file.gaps, "node "+f.name+": its last packets have not arrived in time")
		}
	}
	c.file.release(time.Now())
	c.file.end = cmp.Or(c.file.end, c.ending)
}

// flush sends a chunk if one is due. Instead of the first one, it returns an error if all nodes have failed. The
// duration counts from the first chunk, so that every node is captured for that long.
func (c *collector) flush(send func(*pb.CaptureChunk) error) error {
	f := c.file
	if c.sent.IsZero() {
		if f.end == "" && len(f.data) < maxHeld && !c.all(func(f *fetcher) bool { return f.heard }) {
			return nil
		}
		if len(f.interfaces) == 0 && len(f.gaps) >= max(1, len(c.fetchers)) {
			return status.Error(codes.FailedPrecondition, f.gaps[0])
		}
		if d := f.req.GetDuration().AsDuration(); d > 0 && c.ending == "" {
			c.deadline = time.After(d)
		}
	}
	if len(f.data)+len(f.gaps) == 0 && f.end == "" && time.Since(c.sent) < time.Second/2 {
		return nil
	}
	c.sent = time.Now()
	return send(f.chunk())
}
