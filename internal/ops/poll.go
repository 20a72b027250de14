package ops

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/wake"
)

const (
	// outageTimeout bounds how long a waiting command asks managers that do not answer.
	outageTimeout = 30 * time.Second
	retryPeriod   = time.Second
)

func isUnanswered(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded
}

// poll reads the progress of a stored change. It outlasts a busy moment, an election or a restart of the daemon.
func poll[Ref, T any](ctx context.Context, read func(context.Context, Ref) (T, error), ref Ref) (T, error) {
	deadline := time.Now().Add(outageTimeout)
	for {
		result, err := read(ctx, ref)
		mayRetry := isUnanswered(err) && time.Now().Before(deadline)
		if !mayRetry {
			return result, err
		}
		if !wake.Sleep(ctx, retryPeriod) {
			return result, ctx.Err()
		}
	}
}
