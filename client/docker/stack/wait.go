package stack

import (
	"context"
	"errors"
	"time"

	"github.com/swarmnet/swarmnet/client/ops"
)

// await waits until a service is done, and returns its last status.
func (d *deployment) await(ctx context.Context, s *service, c ops.Change, verify time.Duration) (string, error) {
	last := ""
	show := func(status string) {
		if quiet := s.old != nil && s.old.Status.Converged && s.old.SpecVersion == c.GetSpecVersion(); !quiet {
			d.Show(s.Spec.Name, status)
		}
	}
	err := d.client.WaitForService(ctx, c, ops.Waiting{
		Verify: verify, Live: d.Live, Show: show, Note: func(line string) { d.Note(s.Spec.Name + ": " + line) },
		End: func(status string) {
			if last != "" {
				show(last)
			}
			last = status
		},
	})
	if err != nil {
		return "", errors.New(ops.Message(err))
	}
	return last, nil
}
