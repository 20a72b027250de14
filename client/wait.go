package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/swarmnet/swarmnet/client/follow"
	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// waitStep is the time after which a call that waits is renewed, so that a lost manager is noticed.
const waitStep = 30 * time.Second

// Wait waits until a service has converged, and returns it. If a manager fails, Wait goes on with another one. It
// returns an error with the reason if the update was paused, if the managers have rolled back the last change, if a job
// has failed, or if another client replaces the tasks' spec meanwhile. When ctx ends first, the error names what is
// missing. Unlike the CLI, Wait does not check that new tasks keep running. The tasks of a lost node count until the
// managers mark it down, by default after 7 s.
func (c *Client) Wait(ctx context.Context, ref string) (*pb.Service, error) {
	var first, last *pb.Service
	// The last problem is kept, because a crash loop has none while its task runs.
	var problem string
	service := follow.Service{Ref: ref}
	for ctx.Err() == nil {
		s, _, err := service.Next(ctx, c, waitStep)
		switch {
		case err == nil:
			first, last = cmp.Or(first, s), s
			if over, err := outcome(first, last); over {
				return s, err
			}
			if problems := s.GetStatus().GetProblems(); len(problems) > 0 {
				problem = problems[0].GetReason()
			}
		case ctx.Err() == nil && !c.isTemporary(err):
			return nil, err
		default:
			wake.Sleep(ctx, 100*time.Millisecond)
		}
	}
	return last, unfinished(ref, problem, ctx.Err())
}

// outcome reports whether the wait for the release of first is over, and returns its result.
func outcome(first, last *pb.Service) (over bool, err error) {
	asked, askedErr := wire.ServiceFromProto(first)
	now, nowErr := wire.ServiceFromProto(last)
	st, statusErr := wire.ServiceStatusFromProto(last.GetStatus())
	if err := cmp.Or(askedErr, nowErr, statusErr); err != nil {
		return true, err
	}
	verdict := release.Judge(asked, now, st)
	undone := cmp.Or(release.Undone(asked), release.Undone(now))
	switch job := release.JobFailure(st); {
	case undone != "" && now.Update.State == model.UpdateRolledBack:
		return true, fmt.Errorf("the update of %s was rolled back: %s", now.Spec.Name, undone)
	case verdict.Outcome == release.Waiting, verdict.Outcome == release.Done:
		return verdict.Outcome == release.Done, nil
	case verdict.Outcome == release.Failed && job != nil:
		return true, fmt.Errorf("%s: task %s: %s", verdict.Reason, job.TaskName, job.Why().Subject)
	}
	return true, errors.New(verdict.Reason)
}

func unfinished(ref, problem string, err error) error {
	if problem != "" {
		return fmt.Errorf("service %s has not converged: %s: %w", ref, problem, err)
	}
	return fmt.Errorf("service %s has not converged: %w", ref, err)
}
