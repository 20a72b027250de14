package kernel

import (
	"context"
	"errors"
	"net/netip"

	"github.com/swarmnet/swarmnet/doctor/trace"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	firewallkernel "github.com/swarmnet/swarmnet/ingress/firewall/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// Host implements trace.Host.
type Host struct {
	// Link is the host's interface to the fabric.
	Link string
	// Ports are those that the host forwards.
	Ports []firewall.Published
	// NoGate is set if published ports ignore the rules for incoming traffic.
	NoGate bool
}

var _ trace.Host = Host{}

// Published returns h.Ports.
func (h Host) Published() []firewall.Published { return h.Ports }

// LinkTo looks up a route.
func (Host) LinkTo(to, from netip.Addr) string {
	host, err := nl.Open("")
	if err != nil {
		return ""
	}
	defer host.Close()
	link, _, _ := host.RouteTo(to, from, "") // it is empty without a route
	return link
}

// Firewalls reads the chains of other firewalls.
func (h Host) Firewalls(ctx context.Context, client netip.Addr) (firewall.Host, error) {
	out := firewall.Host{Link: h.Link}
	host, err := nl.Open("")
	if err != nil {
		return out, err
	}
	defer host.Close()
	var errs []error
	read := func(hook firewallkernel.Hook) []firewall.Chain {
		chains, err := firewallkernel.ChainsForClient(ctx, host.NS(), hook, client)
		errs = append(errs, err)
		return chains
	}
	out.Arriving, out.Forwarding = read(firewallkernel.Prerouting), read(firewallkernel.Forward)
	if !h.NoGate {
		out.Incoming = read(firewallkernel.Input)
	}
	return out, errors.Join(errs...)
}
