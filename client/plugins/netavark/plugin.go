// Package netavark is swarmnet-netavark, the plugin that puts Podman's containers on swarmnet's networks. It follows
// version 1.0.0 of netavark's plugin API: plugin-API.md in netavark's source.
package netavark

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/plugins/adoption"
	"github.com/swarmnet/swarmnet/internal/version"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Name is the name of a link to swarmnet, through which it runs as the plugin. It is also Podman's name of the driver.
const Name = "swarmnet-netavark"

type object = map[string]any

// Main runs a command of the plugin, and returns the exit status. An error is written to stdout, too.
func Main(args []string, stdin io.Reader, stdout io.Writer) (code int) {
	ctx, cancel := context.WithTimeout(context.Background(), adoption.Timeout)
	defer cancel()
	answer, err := run(ctx, args, stdin)
	if err != nil {
		answer, code = object{"error": status.Convert(err).Message()}, 1
	}
	if answer != nil && json.NewEncoder(stdout).Encode(answer) != nil {
		return 1
	}
	return code
}

func run(ctx context.Context, args []string, stdin io.Reader) (object, error) {
	switch {
	case len(args) == 1 && args[0] == "info":
		return object{"version": version.Version, "api_version": "1.0.0"}, nil
	case len(args) == 1 && args[0] == "create":
		return create(ctx, stdin)
	case len(args) == 2 && args[0] == "setup":
		return setup(ctx, args[1], stdin)
	case (len(args) == 1 || len(args) == 2) && args[0] == "teardown":
		return nil, teardown(ctx, stdin)
	}
	return nil, errors.New("this is a plugin for Podman: expected info, create, setup NETNS or teardown NETNS")
}

// read decodes the input into each of the values.
func read(stdin io.Reader, values ...any) error {
	const limit = 16 << 20
	input, err := io.ReadAll(io.LimitReader(stdin, limit))
	for _, v := range values {
		if err == nil {
			err = json.Unmarshal(input, v)
		}
	}
	if err != nil {
		return fmt.Errorf("the input is malformed: %w", err)
	}
	return nil
}

// create returns the network that Podman will store. It has no subnets, so it outlasts changes of the cluster's.
func create(ctx context.Context, stdin io.Reader) (object, error) {
	var n network
	stored := object{}
	if err := read(stdin, &n, &stored); err != nil {
		return nil, err
	}
	if err := n.validate(); err != nil {
		return nil, err
	}
	daemon, hangUp, err := adoption.Dial(ctx, n.Options["socket"])
	if err != nil {
		return nil, err
	}
	defer hangUp()
	stored["ipam_options"] = object{"driver": "none"} // otherwise Podman chooses the addresses
	return stored, adoption.Check(ctx, daemon, n.ours())
}

func setup(ctx context.Context, netns string, stdin io.Reader) (object, error) {
	var r request
	if err := read(stdin, &r); err != nil {
		return nil, err
	}
	spec, err := r.spec()
	if err != nil {
		return nil, err
	}
	daemon, hangUp, err := adoption.Dial(ctx, r.Network.Options["socket"])
	if err != nil {
		return nil, err
	}
	defer hangUp()
	resp, err := daemon.AdoptSandbox(ctx, &pb.AdoptSandboxRequest{
		Owner: r.owner(), Key: r.ContainerID, Spec: wire.SandboxSpecToProto(spec),
		Netns: netns, Interface: r.Endpoint.Interface, PortsHeld: true, // Podman binds them
	})
	if err != nil {
		return nil, err
	}
	ep, err := wire.EndpointFromProto(resp.GetEndpoint())
	if err != nil {
		return nil, err
	}
	subnets := []object{}
	for _, p := range ep.Addrs {
		subnet := object{"ipnet": p}
		if gateway := adoption.Gateway(resp, p.Addr()); gateway != nil {
			subnet["gateway"] = gateway
		}
		subnets = append(subnets, subnet)
	}
	result := object{
		"interfaces": object{r.Endpoint.Interface: object{"mac_address": ep.MAC.String(), "subnets": subnets}},
	}
	// If a further network named the resolver, its disconnection would take it out of the container's resolv.conf.
	if len(resp.GetSandbox().GetAdoption().GetClaims()) == 1 {
		result["dns_server_ips"] = []any{adoption.Resolver()}
	}
	return result, nil
}

func teardown(ctx context.Context, stdin io.Reader) error {
	var r request
	if err := read(stdin, &r); err != nil {
		return err
	}
	daemon, hangUp, err := adoption.Dial(ctx, r.Network.Options["socket"])
	if err != nil {
		return err
	}
	defer hangUp()
	_, err = daemon.ReleaseSandbox(ctx, &pb.ReleaseSandboxRequest{Owner: r.owner(), Key: r.ContainerID})
	return err
}
