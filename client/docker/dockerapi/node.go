package dockerapi

import (
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// nodeAPI is the gRPC API of the node.
type nodeAPI struct {
	pb.LocalClient
	pb.ImagesClient
}

func nodeRoutes() []route {
	return []route{
		{"GET /containers/json", onNode((*call).listContainers)},
		{"POST /containers/create", onNode((*call).createContainer)},
		{"POST /containers/prune", onNode((*call).pruneContainers)},
		{"GET /containers/{ref}/json", onTask((*call).inspectContainer)},
		{"GET /containers/{ref}/logs", onTask((*call).containerLogs)},
		{"GET /containers/{ref}/stats", onTask((*call).containerStats)},
		{"GET /containers/{ref}/top", onTask((*call).containerTop)},
		{"POST /containers/{ref}/start", onContainer((*call).startContainer)},
		{"POST /containers/{ref}/stop", onContainer((*call).stopContainer)},
		{"POST /containers/{ref}/restart", onContainer((*call).restartContainer)},
		{"POST /containers/{ref}/kill", onContainer((*call).killContainer)},
		{"POST /containers/{ref}/rename", onContainer((*call).renameContainer)},
		{"POST /containers/{ref}/update", onContainer((*call).updateContainer)},
		{"POST /containers/{ref}/wait", onNode((*call).waitContainer)},
		{"POST /containers/{ref}/attach", onContainer((*call).attachContainer)},
		{"POST /containers/{ref}/resize", onContainer((*call).resizeContainer)},
		{"POST /containers/{ref}/exec", onTask((*call).createExec)},
		{"POST /containers/{ref}/pause", onContainer(setPaused(true))},
		{"POST /containers/{ref}/unpause", onContainer(setPaused(false))},
		{"GET /containers/{ref}/archive", onFile((*call).getArchive)},
		{"PUT /containers/{ref}/archive", onFile((*call).putArchive)},
		{"DELETE /containers/{ref}", onContainer((*call).removeContainer)},
		{"POST /exec/{ref}/start", onExec((*call).startExec)},
		{"POST /exec/{ref}/resize", onExec((*call).resizeExec)},
		{"GET /exec/{ref}/json", onExec((*call).inspectExec)},
		{"POST /networks/{ref}/connect", onNode((*call).connectContainer)},
		{"POST /networks/{ref}/disconnect", onNode((*call).disconnectContainer)},
		{"GET /images/json", onNode((*call).listImages)},
		{"GET /images/{ref...}", onNode((*call).getImage)},
		{"POST /images/{ref...}", onNode((*call).tagImage)},
		{"POST /images/create", onNode((*call).pullImage)},
		{"POST /images/load", onNode((*call).loadImages)},
		{"POST /images/prune", onNode((*call).pruneImages)},
		{"DELETE /images/{ref...}", onNode((*call).removeImage)},
		{"GET /volumes", onNode((*call).listVolumes)},
		{"GET /volumes/{ref}", onNode((*call).inspectVolume)},
		{"POST /volumes/create", onNode((*call).createVolume)},
		{"POST /volumes/prune", onNode((*call).pruneVolumes)},
		{"DELETE /volumes/{ref}", onNode((*call).removeVolume)},
		{"GET /system/df", onNode((*call).diskUsage)},
		{"GET /distribution/{ref...}", (*call).inspectDistribution},
		{"POST /auth", onNode((*call).checkLogin)},
	}
}

func onNode(serve func(*call, nodeAPI) error) func(*call) error {
	return func(c *call) error {
		conn, err := c.conn()
		if err != nil {
			return err
		}
		return serve(c, nodeAPI{pb.NewLocalClient(conn), pb.NewImagesClient(conn)})
	}
}

func onContainer(serve func(*call, nodeAPI, box) error) func(*call) error {
	return onNode(func(c *call, api nodeAPI) error {
		b, err := c.findBox(api, c.ref())
		if err != nil {
			return err
		}
		return c.serveBox(api, b, serve)
	})
}

func (c *call) serveBox(api nodeAPI, b box, serve func(*call, nodeAPI, box) error) error {
	err := serve(c, api, b)
	if ops.IsNotFound(err) { // it was removed meanwhile
		return noContainer(c.ref())
	}
	return conflict(err)
}

// conflict gives Docker's status to a refusal for the state of an object.
func conflict(err error) error {
	if status.Code(err) == codes.FailedPrecondition {
		return fail(http.StatusConflict, "%s", ops.Message(err))
	}
	return err
}
