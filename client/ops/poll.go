package ops

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// outageTimeout bounds how long a command repeats a request after its first failure.
	outageTimeout = time.Minute
	retryPeriod   = time.Second
)

func isUnanswered(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded
}

// isBusy reports whether the managers have a leader, but were too slow.
func isBusy(err error) bool { return wire.ErrorInfoOf(err).Reason == wire.ReasonNoAnswer }

// poll reads the progress of a stored change. It outlasts a busy moment, an election or a restart of the daemon.
func poll[Ref, T any](ctx context.Context, c Client, read func(context.Context, Ref) (T, error), ref Ref) (T, error) {
	return repeat(ctx, c, isUnanswered, func() (T, error) { return read(ctx, ref) })
}

// repeat makes a request. If it fails with a transient error, repeat says so, and tries again until there is an answer.
func repeat[T any](ctx context.Context, c Client, transient func(error) bool, request func() (T, error)) (T, error) {
	result, err := request()
	if !transient(err) {
		return result, err
	}
	if c.Retrying != nil {
		c.Retrying(fmt.Sprintf("trying again for %.0f s: %s", outageTimeout.Seconds(), Message(err)))
	}
	deadline := time.Now().Add(outageTimeout)
	for isUnanswered(err) && time.Now().Before(deadline) {
		if !wake.Sleep(ctx, retryPeriod) {
			return result, ctx.Err()
		}
		result, err = request()
	}
	return result, err
}
