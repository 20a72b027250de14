package dockerapi

import (
	"errors"
	"net/http"
	"strings"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// onTask is like onContainer, with findTask.
func onTask(serve func(*call, nodeAPI, box) error) func(*call) error {
	return onNode(func(c *call, api nodeAPI) error {
		api, b, err := c.findTask(api)
		if err != nil {
			return err
		}
		return c.serveBox(api, b, serve)
	})
}

// findTask returns the container of the path, and the API of its node. On a manager it also finds the tasks of all
// nodes, by each name of `service ps`.
func (c *call) findTask(api nodeAPI) (nodeAPI, box, error) {
	b, err := c.findBox(api, c.ref())
	if err == nil {
		return api, b, nil
	}
	t := c.locate(strings.TrimPrefix(c.ref(), "/"))
	if t == nil {
		return api, b, err
	}
	if b, err = c.findBox(api, t.GetId()); err != nil {
		if api, err = c.relayTo(t.GetNode()); err != nil { // after a 404, `docker inspect` still shows the task
			return api, b, fail(http.StatusNotFound, "No such container: %s: %s", c.ref(), ops.Message(err))
		}
		b, err = c.findBox(api, t.GetId())
	}
	return api, b, err
}

// locate returns the task with a name or id, or nil. A service does not stand for its task here.
func (c *call) locate(ref string) *pb.LocatedTask {
	const shortID = 12
	conn, err := c.conn()
	if err != nil || len(ref) < shortID && !strings.Contains(ref, ".") {
		return nil
	}
	r, _ := pb.NewRelayClient(conn).Locate(c.ctx, &pb.ObjectRef{Ref: ref})
	for _, t := range r.GetTasks() {
		if strings.HasPrefix(t.GetId(), ref) || strings.Contains(ref, ".") {
			return t
		}
	}
	return nil
}

// findOwner resolves the container or task whose network a new container shares. It refuses a task of another node,
// because the client's next requests would not find the container there.
func (c *call) findOwner(api nodeAPI, spec *model.SandboxSpec) error {
	if spec.Mode != model.ModeShared {
		return nil
	}
	ref := string(spec.SharedWith)
	b, err := c.findBox(api, ref)
	if err != nil {
		t := c.locate(ref)
		if t == nil {
			return nil // the daemon decides
		}
		b, err = c.findBox(api, t.GetId())
	}
	if err != nil {
		return invalid("task %s is on another node: ask that node, or use `swarmnet run --network container:%[1]s`",
			ref)
	}
	spec.SharedWith = b.ID
	return nil
}

// onExec is like onNode, with the node that has prepared a command.
func onExec(serve func(*call, nodeAPI) error) func(*call) error {
	return onNode(func(c *call, api nodeAPI) error {
		if _, err := api.GetExec(c.ctx, &pb.ObjectRef{Ref: c.ref()}); ops.IsNotFound(err) {
			if remote, err := c.relayTo(relay.NodeOfExec(c.ref())); err == nil {
				api = remote
			}
		}
		return serve(c, api)
	})
}

// relayTo connects to another node until the call ends.
func (c *call) relayTo(node string) (nodeAPI, error) {
	if c.options.OneNode {
		return nodeAPI{}, errors.New("it is on another node")
	}
	conn, err := c.conn()
	if err == nil {
		c.relayed, err = relay.Dial(c.ctx, conn, node)
	}
	return nodeAPI{pb.NewLocalClient(c.relayed), pb.NewImagesClient(c.relayed)}, err
}

// takeRelayed returns the function that closes the connection of relayTo, if there is one.
func (c *call) takeRelayed() (done func()) {
	node := c.relayed
	c.relayed = nil
	return func() {
		if node != nil {
			node.Close()
		}
	}
}
