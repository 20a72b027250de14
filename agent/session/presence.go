package session

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/boottime"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ErrCannotAnnounce means that the managers do not know this start of the daemon.
var ErrCannotAnnounce = errors.New("the managers take no announcement")

// AnnounceStop tells the managers that the daemon is about to stop, or the whole host. Each has timeout to answer.
func (s *Session) AnnounceStop(ctx context.Context, host bool, timeout time.Duration) error {
	now := s.Read()
	if now.Epoch == 0 {
		return ErrCannotAnnounce
	}
	announce := func(ctx context.Context, c pb.PresenceClient) (*pb.AnnounceStopResponse, error) {
		return c.AnnounceStop(ctx, &pb.AnnounceStopRequest{Epoch: now.Epoch, Host: host})
	}
	_, _, err := askPresence(ctx, s, timeout, announce)
	return err
}

var errNoLease = errors.New("the manager does not answer, and another grants no lease")

// renewal is a manager's answer to RenewLeases.
type renewal struct {
	*pb.RenewLeasesResponse
	sent time.Duration // of the request, because the answer may be of any age when it is read
}

func renew(ctx context.Context, c pb.PresenceClient) (renewal, error) {
	sent := boottime.Now()
	resp, err := c.RenewLeases(ctx, &pb.RenewLeasesRequest{})
	return renewal{resp, sent}, err
}

// RenewLeases returns the tasks that get a new lease, and its beginning on the clock of package boottime. Each manager
// has timeout to answer.
func (s *Session) RenewLeases(ctx context.Context, timeout time.Duration) ([]model.TaskID, time.Duration, error) {
	s.mu.Lock()
	manager, endStream := s.manager, s.endStream
	s.mu.Unlock()
	r, answerer, err := askPresence(ctx, s, timeout, renew)
	// A node without a session gets no lease. On a slow line, it would notice its manager's death too late.
	if err == nil && manager != "" && answerer != manager && len(r.GetTasks()) == 0 {
		endStream(errNoLease)
	}
	var tasks []model.TaskID
	for _, id := range r.GetTasks() {
		tasks = append(tasks, model.TaskID(id))
	}
	return tasks, r.sent, err
}

// HasGrant reports whether a quorum of managers confirms, within timeout, that this node may run its hook for a routed
// address.
func (s *Session) HasGrant(ctx context.Context, id model.FloatingID, timeout time.Duration) (granted bool) {
	r, _, err := askPresence(ctx, s, timeout, renew)
	fresh := boottime.Now()-r.sent <= timeout+s.connectGrace() // the host may have been suspended
	return err == nil && fresh && slices.Contains(r.GetFloating(), string(id))
}

// askPresence calls the managers until one answers, beginning with that of the stream. After timeout it also calls the
// next, while the earlier call goes on for the grace of a slow line. So a dead manager does not use up a short lease.
func askPresence[T any](
	ctx context.Context, s *Session, timeout time.Duration, call func(context.Context, pb.PresenceClient) (T, error),
) (answer T, manager string, err error) {
	type result struct {
		answer T
		from   string
		err    error
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	addrs := s.managers()
	first := max(0, slices.Index(addrs, s.Read().Manager))
	addrs = slices.Concat(addrs[first:], addrs[:first])
	results := make(chan result, len(addrs))
	last := result{err: errors.New("this node knows no manager")}
	for open := 0; open > 0 || len(addrs) > 0; {
		var next <-chan time.Time
		if len(addrs) > 0 {
			addr := addrs[0]
			addrs, next = addrs[1:], time.After(timeout)
			open++
			calls.Go(func() {
				r := result{from: addr}
				r.err = askOne(ctx, s, addr, timeout, pb.NewPresenceClient,
					func(ctx context.Context, c pb.PresenceClient) (err error) {
						r.answer, err = call(ctx, c)
						return err
					})
				results <- r
			})
		}
		select {
		case <-next:
			continue
		case last = <-results:
			open--
		}
		// To a manager whose clock is far ahead, every certificate has expired.
		passing := []codes.Code{codes.Unavailable, codes.DeadlineExceeded, codes.Unauthenticated}
		if !slices.Contains(passing, status.Code(last.err)) || ctx.Err() != nil {
			break
		}
	}
	return last.answer, last.from, last.err
}
