package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/internal/spec/portranges"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// takePorts is `service update --publish-take`.
func (a *app) takePorts(ctx context.Context, service string, values []string, w waitFlags) error {
	ports, err := parse.AllPublish(values)
	if err != nil {
		return usageError{err}
	}
	taken, err := a.ops().TakePorts(ctx, service, ports)
	if err != nil {
		return err
	}
	fmt.Fprintln(a.stdout, service)
	if !w.detach {
		err = a.ops().AwaitPorts(ctx, a.note, taken)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return exitError{errors.New("interrupted while waiting for the nodes: the ports keep moving"), 130}
	case err != nil:
		return err
	}
	return a.wait(ctx, w, taken)
}

// meshPorts lists the ports of the routing mesh that have the short form of --publish.
func meshPorts(ctx context.Context, c pb.ControlClient, _ string) (out []ref, err error) {
	services, err := ops.ListServices(ctx, c, nil, "ports")
	for _, m := range services {
		s, _ := wire.ServiceFromProto(m)
		for _, r := range portranges.Fold(s.IngressPorts()) {
			if !r.First.HostIP.IsValid() {
				out = append(out, ref{name: r.String()})
			}
		}
	}
	return out, err
}
