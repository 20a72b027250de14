package dockerapi

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/moby/moby/api/types/network"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (c *call) connectContainer(api nodeAPI) error {
	var req network.ConnectRequest
	if _, err := c.decode(&req); err != nil {
		return err
	}
	att, err := dockerspec.AttachmentFromDocker(c.ref(), req.EndpointConfig)
	if err != nil {
		return err
	}
	b, err := c.findBox(api, req.Container)
	if err != nil {
		return err
	}
	for _, link := range cmp.Or(req.EndpointConfig, &network.EndpointSettings{}).Links {
		if !slices.Contains(b.Spec.Links, dockerspec.Link(link)) { // Compose repeats them for each network
			return invalid("link %s cannot be added later: give it when you create the container", link)
		}
	}
	c.fitAttachment(api, &att) // the answer has no place for warnings
	_, err = api.ConnectNetwork(c.ctx, &pb.ConnectNetworkRequest{
		Sandbox: string(b.ID), Attachment: wire.NetworkAttachmentToProto(att),
	})
	return c.connected(err)
}

func (c *call) disconnectContainer(api nodeAPI) error {
	var req network.DisconnectRequest
	if _, err := c.decode(&req); err != nil {
		return err
	}
	b, err := c.findBox(api, req.Container)
	if err != nil {
		return err
	}
	_, err = api.DisconnectNetwork(c.ctx, &pb.DisconnectNetworkRequest{
		Sandbox: string(b.ID), Network: c.ref(), Force: req.Force,
	})
	bridge := model.PredefinedNetworkID(model.DriverBridge)
	onBridge := slices.ContainsFunc(b.Endpoints, func(e model.Endpoint) bool { return e.Network == bridge })
	if status.Code(err) == codes.FailedPrecondition && c.ref() == model.DriverBridge && !onBridge {
		// Terraform always tries this, and continues only after these words.
		return fail(http.StatusForbidden, "container %s is not connected to the network bridge", b.ID)
	}
	return c.connected(err)
}

// connected answers a change of a container's networks. Docker has 403 for one that their state forbids.
func (c *call) connected(err error) error {
	switch status.Code(err) {
	case codes.OK:
		return c.reply(http.StatusOK, nil)
	case codes.AlreadyExists, codes.FailedPrecondition:
		return fail(http.StatusForbidden, "%s", ops.Message(err))
	}
	return err
}
