package cli

import (
	"context"
	"fmt"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// noteBalancing warns if least connections hold for a service's published ports, but not for its virtual addresses.
func (a *app) noteBalancing(ctx context.Context, m *pb.ServiceSpec) {
	if model.Balance(m.GetBalance()) != model.BalanceLeastConnections || len(m.GetNetworks()) == 0 {
		return
	}
	control, err := a.control(ctx)
	if err != nil {
		return
	}
	nodes, _, _ := ops.ListNodes(ctx, control) // the change is stored, so an error only costs the warning
	for _, n := range nodes {
		if d := n.GetDescription(); d.GetLeastForPorts() && !d.GetLeastForVips() {
			fmt.Fprintf(a.stderr, "warning: least-connections applies to published ports only: node %s balances "+
				"virtual IPs by nftables, unless its daemon has --balancer ipvs\n", printable(d.GetHostname()))
			return
		}
	}
}
