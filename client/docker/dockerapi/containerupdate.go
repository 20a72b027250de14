package dockerapi

import (
	"net/http"

	"github.com/moby/moby/api/types/container"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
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
		Ref: string(b.ID), Restart: u.Restart, DockerForm: u.Form,
		NanoCpus: limitToProto(u.NanoCPUs), MemoryBytes: limitToProto(u.MemoryBytes), Pids: limitToProto(u.Pids),
	})
	if err != nil {
		return err
	}
	for _, n := range notes {
		warnings = append(warnings, n.Field+": "+n.Text)
	}
	return c.reply(http.StatusOK, container.UpdateResponse{Warnings: warnings})
}

func limitToProto(limit *uint64) *wrapperspb.UInt64Value {
	if limit == nil {
		return nil
	}
	return wrapperspb.UInt64(*limit)
}
