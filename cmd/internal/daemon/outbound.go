package daemon

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/doctor"
	doctorkernel "github.com/swarmnet/swarmnet/doctor/kernel"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// An outbound-only node is a worker that needs no open port and no fixed address, such as one behind a NAT router.

// checkOutbound returns an error if the node wants to be outbound-only, and cannot.
func checkOutbound(req *pb.JoinClusterRequest, needs ca.Needs) error {
	why := needs.WhyNotOutboundOnly
	if wireguard.Implementation() == "" {
		why = "this host has no WireGuard: run `modprobe wireguard` and restart the daemon"
	}
	if why == "" || !req.GetOutboundOnly() {
		return nil
	}
	return errors.New("--outbound-only is not possible, because " + printable(why))
}

// routerWarning asks a manager to connect to this new node, if the node's address is translated. If the manager cannot,
// it returns a warning for the user.
func (d *daemon) routerWarning(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for a, err := d.awaitAgent(ctx); err == nil && ctx.Err() == nil; wake.Sleep(ctx, 100*time.Millisecond) {
		set := a.Assigned()
		self, known := set.Nodes[set.Self]
		if !known {
			continue
		}
		// SeenFrom is only set if a router has translated the source of the node's session.
		if !self.Description.SeenFrom.IsValid() || self.Description.OutboundOnly {
			break
		}
		if r, err := probeRequester(a)(ctx, set.Nodes[self.Status.Manager], doctorkernel.Request{}); err == nil {
			if f := routerFindings(self, []doctor.Path{{In: r.Probes}}); f != nil {
				return f[0].Found + "; " + f[0].Cure
			}
			break
		}
	}
	return ""
}

// routerFindings returns a finding if the probes of other nodes show that this node is behind a NAT router.
func routerFindings(self model.Node, nodes []doctor.Path) []doctor.Finding {
	failed := func(p doctor.Probe) bool {
		return p.Err != "" && p.Port.For == doctor.ForGossip && p.Port.Protocol == "tcp"
	}
	cannotConnect := func(p doctor.Path) bool { return slices.ContainsFunc(p.In, failed) }
	if f, mayBeHidden := doctor.BehindRouter(self); mayBeHidden && slices.ContainsFunc(nodes, cannotConnect) {
		return []doctor.Finding{f}
	}
	return nil
}
