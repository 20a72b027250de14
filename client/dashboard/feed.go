package dashboard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/internal/util/series"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// pollEvery is the interval of reads without an event. A new leader or a lost quorum causes none.
	pollEvery = 500 * time.Millisecond
	// minPause is the minimum time between two reads. After a slow read the pause is longer, to spare the manager.
	minPause, maxPause = 100 * time.Millisecond, 2 * time.Second
	// reopenAfter is the pause before a broken stream is opened again.
	reopenAfter = time.Second
)

// feed keeps the tables up to date.
type feed struct {
	api     api
	wake    chan struct{}
	objects tables // of the last read; used only by run

	lastFlows    *pb.FlowReport // used only by followFlows, which begins again after an outage
	volumesStale atomic.Bool    // set if the volumes may have changed since their last list began

	mu      sync.Mutex
	events  series.History[*pb.Event]
	drift   map[string]*pb.NodeDrift // by node id
	flows   tables
	usage   tables
	volumes volumes
	tables  tables
	changed chan struct{} // closed when tables is replaced
}

func newFeed(a api) *feed {
	return &feed{api: a, wake: make(chan struct{}, 1), drift: map[string]*pb.NodeDrift{}, changed: make(chan struct{})}
}

// latest returns the current tables, and a channel that is closed when there are newer ones.
func (f *feed) latest() (tables, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.tables, f.changed
}

// run follows the cluster until ctx ends. While that fails, the page keeps the last objects and shows the error.
// It returns an error if the managers refuse the certificate, because that is final.
func (f *feed) run(ctx context.Context) error {
	for ctx.Err() == nil {
		err := panics.Contain(nil, "the dashboard", func() error { return f.follow(ctx) })
		if status.Code(err) == codes.Unauthenticated {
			return err
		}
		panics.Collect(nil, "the dashboard", func() { f.publish(err) })
		f.api.conn.ResetConnectBackoff() // after a long outage, gRPC would wait for minutes
		sleep(ctx, reopenAfter, nil)
	}
	return nil
}

// follow publishes the cluster after each change. It returns nil if it must begin again with new lists and streams.
func (f *feed) follow(ctx context.Context) error {
	streams, ctx := panics.WithContext(ctx)
	open := func(follow func()) { streams.Go(func() error { follow(); return nil }) }
	defer streams.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tasks, err := f.api.copyTasks(ctx)
	if err != nil {
		return err
	}
	var outdated atomic.Bool
	open(func() {
		tasks.follow(ctx, f.api, f.poke)
		outdated.Store(true)
	})
	open(func() { repeat(ctx, f.followEvents) })
	open(func() { repeat(ctx, f.followDrift) })
	open(func() { f.followFlows(ctx) })
	open(func() { f.followUsage(ctx) })
	open(func() { f.followVolumes(ctx) })
	var known findings
	for last := (*snapshot)(nil); last == nil || !outdated.Load(); {
		start := time.Now()
		now, err := f.api.read(ctx, last, func() { f.publishError(errSilent) })
		if err != nil || last != nil && (now.id != last.id || now.epoch != last.epoch) {
			return err
		}
		if found := f.api.examine(ctx); tasks.fill(now, now != last) || !found.equal(known) {
			f.objects, known = now.tables(found), found
		}
		last = now
		f.publish(nil)
		sleep(ctx, min(max(time.Since(start), minPause), maxPause), nil)
		sleep(ctx, pollEvery, f.wake)
	}
	return nil
}

// publish replaces the tables by objects, the flows, the usage, the volumes, the events and the error of the last read.
func (f *feed) publish(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	t := tables{}
	maps.Copy(t, f.objects)
	maps.Copy(t, f.flows)
	maps.Copy(t, f.usage)
	t.put("volumes", "self", f.volumes.summary())
	t.put("feed", "self", object{"error": explain(err)})
	for e, place := range f.events.All() {
		t.put("event", fmt.Sprint(e.GetRevision(), "-", e.GetRemaining()), eventOf(e, place))
	}
	for id, d := range f.drift {
		if id := model.ShortID(id); t["node"][id] != nil {
			t.put("drift", id, driftOf(d))
		}
	}
	f.replaceTables(t)
}

// publishError changes only the error of the tables. Unlike publish, it may be called beside run.
func (f *feed) publishError(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	t := tables{}
	maps.Copy(t, f.tables)
	delete(t, "feed")
	t.put("feed", "self", object{"error": explain(err)})
	f.replaceTables(t)
}

func (f *feed) replaceTables(t tables) {
	if len(t.since(f.tables)) > 0 {
		close(f.changed)
		f.tables, f.changed = t, make(chan struct{})
	}
}

var errSilent = errors.New("the manager does not answer: trying again")

// explain returns the text of an error, but not gRPC's own for a broken connection.
func explain(err error) string {
	code := status.Code(err)
	isFromGRPC := code == codes.DeadlineExceeded || (code == codes.Unavailable && wire.ErrorInfoOf(err).Reason == "")
	if isFromGRPC {
		err = errSilent
	}
	return status.Convert(err).Message()
}

// update calls change with the lock held, and then wakes run.
func (f *feed) update(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
	f.poke()
}

func (f *feed) poke() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// followDrift collects the drift of the nodes until the stream breaks.
func (f *feed) followDrift(ctx context.Context) {
	stream, err := f.api.diagnosis.WatchDrift(ctx, &pb.WatchDriftRequest{})
	for err == nil {
		var d *pb.NodeDrift
		if d, err = stream.Recv(); err == nil {
			f.update(func() { f.drift[d.GetNode()] = d })
		}
	}
}

func repeat(ctx context.Context, follow func(context.Context)) {
	for ctx.Err() == nil {
		follow(ctx)
		sleep(ctx, reopenAfter, nil)
	}
}

func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
}
