// Package follow reads the states of a service from the managers' WaitService. Every wait for a service uses it, and
// release.Judge decides when the wait is over.
package follow

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// repeatPause is the minimum time for a call that brings no news. A manager answers at once for a service that is done,
// unless the request has a seen status. Managers of feature level 11 ignore that field.
const repeatPause = 250 * time.Millisecond

// Service follows one service. It is not safe for concurrent use.
type Service struct {
	Ref string
	// Progress makes Next return for each change of the status. Otherwise it returns when the service has converged, or
	// the managers have given it up.
	Progress bool

	last *pb.Service
}

// Next returns the service when there is news, or else after a time limit. The first call does not wait. changed is
// false if the result is the same as that of the call before.
func (f *Service) Next(ctx context.Context, control pb.ControlClient, limit time.Duration,
) (s *pb.Service, changed bool, err error) {
	if f.last == nil || limit < 0 {
		limit = 0
	}
	req := &pb.WaitServiceRequest{Ref: f.Ref, Timeout: durationpb.New(limit)}
	if f.Progress {
		req.Seen = f.last.GetStatus()
	}
	began := time.Now()
	s, err = control.WaitService(ctx, req)
	if err != nil {
		return nil, false, err
	}
	changed = !proto.Equal(s, f.last)
	f.last = s
	if rest := min(limit, repeatPause) - time.Since(began); !changed && rest > 0 {
		wake.Sleep(ctx, rest)
	}
	return s, changed, nil
}

// Forget makes the next call of Next a first call.
func (f *Service) Forget() { f.last = nil }
