// Package docker puts the containers of a Docker engine on the cluster's networks. It serves the engine's protocol for
// network and IPAM drivers, and creates a network in the engine for each attachable one. A driver is not told names
// and labels, so it reads them from the engine's API after each start.
package docker

import (
	"context"
	"log/slog"
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// Socket is the usual path of the engine's API.
	Socket = "/run/docker.sock"
	// PluginDir is the directory in which the engine looks for drivers.
	PluginDir = "/run/docker/plugins"

	driverName = "swarmnet"
	// networkOption is the IPAM option with the id of the cluster's network.
	networkOption = "swarmnet.network"
)

// Config has the settings of Run.
type Config struct {
	Socket, PluginDir string
	Node              Node
	// Changed gets a value if the result of Node.Networks may have changed.
	Changed <-chan struct{}
	Logger  *slog.Logger
	// OwnSocket is swarmnet's own socket of Docker's API. While Socket is a link to it, there is no engine.
	OwnSocket string
}

// Node is the daemon, as this package sees it. A key is the engine's id of an endpoint. Unknown keys are ignored.
type Node interface {
	// Networks returns the attachable networks of the cluster, or false while they are unknown.
	Networks() ([]model.Network, bool)
	// Reserve holds addresses for a short time, because the engine asks for them before it names the container.
	Reserve(context.Context, model.NetworkAttachment) (model.Endpoint, error)
	Unreserve(context.Context, model.Endpoint)
	// Join creates an endpoint. It returns the host's interface that the engine must move, and the gateways.
	Join(context.Context, Join) (link string, gateways []netip.Addr, err error)
	// Publish replaces the published ports of an endpoint.
	Publish(ctx context.Context, key string, ports []model.PortSpec) error
	// Describe is called when the engine has set up the interfaces of a container, and after changes.
	Describe(context.Context, Container) error
	// Drain ends new connections of a service to an endpoint.
	Drain(ctx context.Context, key string)
	// Leave is called before the engine takes an interface out of its container, and Release afterwards.
	Leave(ctx context.Context, key string) error
	Release(ctx context.Context, key string) error
	// Endpoints returns the keys of all endpoints. A value is true between Describe and Leave.
	Endpoints() map[string]bool
}

// Join is the engine's request for an endpoint.
type Join struct {
	Key        string
	Netns      string // path of the container's namespace, which may not exist yet
	Attachment model.NetworkAttachment
	Reserved   []model.Endpoint // results of Reserve with the attachment's addresses
}

// Container has the names and labels of a running container.
type Container struct {
	Name, Hostname string
	Labels         map[string]string
	Aliases        map[string][]string // by key, with an entry for each of its endpoints on our networks
}
