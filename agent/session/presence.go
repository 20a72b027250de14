package session

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/timing/boottime"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ErrCannotAnnounce means that the managers do not know this start of the daemon, or are too old for announcements.
var ErrCannotAnnounce = errors.New("the managers take no announcement")

// AnnounceStop tells the managers that the daemon is about to stop, or the whole host. Each has timeout to answer.
func (s *Session) AnnounceStop(ctx context.Context, host bool, timeout time.Duration) error {
	now := s.Read()
	if now.Epoch == 0 || now.Set.Cluster.FeatureLevel < swarmnet.SlotLevel {
		return ErrCannotAnnounce
	}
	return s.askPresence(ctx, timeout, func(ctx context.Context, c pb.PresenceClient) error {
		_, err := c.AnnounceStop(ctx, &pb.AnnounceStopRequest{Epoch: now.Epoch, Host: host})
		return err
	})
}

// RenewLeases returns the tasks that get a new lease, and its beginning on the clock of package boottime. Each manager
// has timeout to answer.
func (s *Session) RenewLeases(ctx context.Context, timeout time.Duration) ([]swarmnet.TaskID, time.Duration, error) {
	var tasks []swarmnet.TaskID
	var sent time.Duration
	err := s.askPresence(ctx, timeout, func(ctx context.Context, c pb.PresenceClient) error {
		sent = boottime.Now() // the answer may be of any age when it is read
		resp, err := c.RenewLeases(ctx, &pb.RenewLeasesRequest{})
		for _, id := range resp.GetTasks() {
			tasks = append(tasks, swarmnet.TaskID(id))
		}
		return err
	})
	return tasks, sent, err
}

// HasGrant reports whether a quorum of managers confirms, within timeout, that this node may run its hook for a routed
// address.
func (s *Session) HasGrant(ctx context.Context, id swarmnet.FloatingID, timeout time.Duration) (granted bool) {
	err := s.askPresence(ctx, timeout, func(ctx context.Context, c pb.PresenceClient) error {
		sent := boottime.Now()
		resp, err := c.RenewLeases(ctx, &pb.RenewLeasesRequest{})
		fresh := boottime.Now()-sent <= timeout+s.connectGrace() // the host may have been suspended
		granted = fresh && slices.Contains(resp.GetFloating(), string(id))
		return err
	})
	return err == nil && granted
}

// askPresence calls one manager after the other until one answers, beginning with that of the stream.
func (s *Session) askPresence(ctx context.Context, timeout time.Duration,
	call func(context.Context, pb.PresenceClient) error) error {
	addrs, err := s.managers(), errors.New("this node knows no manager")
	first := max(0, slices.Index(addrs, s.Read().Manager))
	for _, addr := range slices.Concat(addrs[first:], addrs[:first]) {
		err = askOne(ctx, s, addr, timeout, pb.NewPresenceClient, call)
		// To a manager whose clock is far ahead, every certificate has expired.
		passing := []codes.Code{codes.Unavailable, codes.DeadlineExceeded, codes.Unauthenticated}
		if !slices.Contains(passing, status.Code(err)) || ctx.Err() != nil {
			break
		}
	}
	return err
}
