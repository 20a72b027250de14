package stack

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/swarmnet/swarmnet/client/ops"
)

// await waits until a service is done, and returns its last status. It does not wait for an unchanged service that has
// lost its nodes, because no change of the files depends on their return.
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
	if stranded, ok := errors.AsType[ops.StrandedError](err); ok {
		if _, isNoted := d.stranded.LoadOrStore(s, true); !isNoted {
			d.Note(stranded.Error())
		}
		return "waits for its node", nil
	}
	if err != nil {
		return "", errors.New(ops.Message(err))
	}
	return last, nil
}

// checkHealthy returns an error if a service asks for the health of one that has lost its nodes.
func (d *deployment) checkHealthy(s *service, n need) error {
	if _, isStranded := d.stranded.Load(n.on); !isStranded || !n.Outcome || n.Optional {
		return nil
	}
	return fmt.Errorf("service %s is not deployed, because it asks for the health of %s, which waits for its node: "+
		"to deploy it anyway, add `required: false` to that entry of depends_on", s.Spec.Name, n.Service)
}
