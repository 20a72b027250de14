package capture

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// answerWithin is the time after which a node counts as silent.
	answerWithin = 5 * time.Second
	// retryAfter is the pause after a failed question.
	retryAfter = time.Second / 2
)

// fetcher asks one node, one question at a time.
type fetcher struct {
	c      *collector
	id     model.NodeID
	name   string
	orders chan order // has only the newest

	// Only the collector uses the rest.
	ordered              order
	heard, idle, failing bool
}

// order tells a fetcher what to ask for.
type order struct {
	tasks map[string]string
	nodes int // of the whole capture
}

// report is the result of one question.
type report struct {
	from   *fetcher
	node   Node
	answer *pb.CaptureAnswer // nil if the question has failed
	gaps   []string
	last   bool // the node has no tasks and no packets left
}

func (f *fetcher) assign(o order) {
	if maps.Equal(o.tasks, f.ordered.tasks) && (o.nodes == f.ordered.nodes || len(o.tasks) == 0) {
		return
	}
	select {
	case <-f.orders:
	default:
	}
	f.ordered, f.idle = o, false
	f.orders <- o
}

func (f *fetcher) run(ctx context.Context) {
	var (
		id   = model.NewID()
		o    order
		seen history
		next <-chan time.Time // nil while the node has no capture
	)
	defer func() {
		if next != nil { // if this fails, the node ends the capture a little later
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			defer cancel()
			_, _ = f.c.target.Ask(ctx, f.id, &pb.CaptureQuestion{Id: id})
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case o = <-f.orders:
		case <-next:
		}
		began := time.Now()
		a, err := f.ask(ctx, id, o)
		r := report{from: f, node: Node{f.name, o.tasks}, answer: a, last: len(o.tasks) == 0 && !a.GetMore()}
		r.gaps = seen.gaps(r.node, a, err)
		switch took := time.Since(began); {
		case r.last:
			id, next, seen = model.NewID(), nil, history{}
		case err != nil:
			next = time.After(retryAfter)
		case a.GetMore():
			next = time.After(min(took, time.Second)) // a flood leaves the session free for half of the time
		default: // about 1,000 questions a second at most
			next = time.After(min(max(Period, time.Duration(o.nodes)*time.Millisecond), time.Second) - took)
		}
		select {
		case <-ctx.Done():
			return
		case f.c.reports <- r:
		}
	}
}

func (f *fetcher) ask(ctx context.Context, id string, o order) (*pb.CaptureAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	a, err := f.c.target.Ask(ctx, f.id, &pb.CaptureQuestion{
		Id: id, Tasks: slices.Collect(maps.Keys(o.tasks)), Filter: f.c.filter, MaxSize: uint32(maxAnswers / o.nodes),
	})
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("no answer within %s", answerWithin)
	}
	return a, err
}

// history has the earlier results of a node, so that each gap is reported once.
type history struct {
	sequence uint64 // of the next answer
	failed   bool
	refused  map[string]string
}

// gaps records the result of a question, and returns the new reasons for missing packets.
func (h *history) gaps(n Node, a *pb.CaptureAnswer, err error) (gaps []string) {
	switch {
	case err != nil && h.failed:
		return nil
	case err != nil:
		h.failed = true
		return []string{fmt.Sprintf("node %s is not captured: %s", n.Name, status.Convert(err).Message())}
	case h.failed:
		gaps = append(gaps, "node "+n.Name+" answers again: packets until now may be missing")
	case a.GetSequence() != h.sequence:
		gaps = append(gaps, "node "+n.Name+": packets are missing, because the reader stalled or the daemon restarted")
	}
	for id, why := range a.GetRefused() {
		if h.refused[id] != why {
			gaps = append(gaps, n.Tasks[id]+" is not captured: "+why)
		}
	}
	*h = history{sequence: a.GetSequence() + 1, refused: a.GetRefused()}
	return gaps
}
