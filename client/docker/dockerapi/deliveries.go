package dockerapi

import (
	"context"
	"sync"

	"github.com/swarmnet/swarmnet/model"
)

// deliveries are the attachments whose output is not completely written yet. A container's exit status waits for
// them. Docker's clients take a closed connection for the end of the output, so only a missing status tells them that
// the daemon has stopped too early.
type deliveries struct {
	open sync.Map // a channel that is closed at the end, and its container's id
}

func (d *deliveries) begin(id model.TaskID) (end func()) {
	done := make(chan struct{})
	d.open.Store(done, id)
	return func() {
		d.open.Delete(done)
		close(done)
	}
}

// await waits for the present deliveries of a container.
func (d *deliveries) await(ctx context.Context, id model.TaskID) error {
	var present []chan struct{}
	for done, of := range d.open.Range {
		if of == id {
			present = append(present, done.(chan struct{}))
		}
	}
	for _, done := range present {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
