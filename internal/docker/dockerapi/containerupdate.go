package dockerapi

import (
	"net/http"

	"github.com/moby/moby/api/types/container"

	"github.com/swarmnet/swarmnet/internal/docker/dockerspec"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (c *call) updateContainer(api nodeAPI, b box) error {
	var req container.UpdateConfig
	warnings, err := c.decode(&req)
	if err != nil {
		return err
	}
	u, notes, err := dockerspec.UpdateFromDocker(req, b.Spec)
	if err != nil {
		return err
	}
	_, err = api.UpdateSandbox(c.ctx, &pb.UpdateSandboxRequest{
		Ref: string(b.ID), NanoCpus: u.NanoCPUs, MemoryBytes: u.MemoryBytes, Pids: u.Pids, Restart: u.Restart,
		DockerForm: u.Form,
	})
	if err != nil {
		return err
	}
	for _, n := range notes {
		warnings = append(warnings, n.Field+": "+n.Text)
	}
	return c.reply(http.StatusOK, container.UpdateResponse{Warnings: warnings})
}
