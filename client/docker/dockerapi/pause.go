package dockerapi

import (
	"net/http"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func setPaused(paused bool) func(*call, nodeAPI, box) error {
	return func(c *call, api nodeAPI, b box) error {
		if _, err := api.PauseSandbox(c.ctx, &pb.PauseSandboxRequest{Ref: string(b.ID), Paused: paused}); err != nil {
			return err
		}
		return c.changed(true)
	}
}

func (b box) mustNotBePaused() error {
	if b.Paused {
		return fail(http.StatusConflict, "container %s is paused: unpause it first", b.ID)
	}
	return nil
}
