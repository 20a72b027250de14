package agent

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"syscall"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/flowloop"
	"github.com/swarmnet/swarmnet/agent/sandbox"
	"github.com/swarmnet/swarmnet/agent/sandbox/killswitch"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/driver"
	"github.com/swarmnet/swarmnet/overlay/driver/cni"
	"github.com/swarmnet/swarmnet/overlay/policy"
	policykernel "github.com/swarmnet/swarmnet/overlay/policy/kernel"
)

// kernelSandboxes are the sandboxes of package agent/sandbox, together with their interfaces from CNI plugins.
type kernelSandboxes struct {
	*sandbox.Sandboxes
	cni    *cni.Driver
	log    *slog.Logger
	clocks *nft.Clocks
	flows  *flowloop.Loop
	egress *policykernel.Guard
}

// restrictEgress applies the egress policy of a sandbox: the destinations to which it may connect.
func (p parts) restrictEgress(ctx context.Context, d overlay.Sandbox) error {
	s, isKernel := p.sandboxes.(kernelSandboxes)
	if !isKernel {
		return nil
	}
	if !slices.Equal(s.egress.AllowTo(d.Name), d.AllowTo) && !plan.From(ctx).IsDry() {
		s.flows.Keep(d.Name) // saves the counters now, because the old policy applied to their connections
	}
	return s.egress.Restrict(ctx, d)
}

// ArmKillSwitch keeps a sandbox's traffic from bypassing a VPN tunnel that its workload has set up, for the runners of
// sidecars. noBypass means that none of our interfaces has a route to the Internet. hasDevice means that the workload
// has brought up a device of its own.
func (s kernelSandboxes) ArmKillSwitch(d overlay.Sandbox) (noBypass, hasDevice bool, err error) {
	var ours []string
	for _, i := range d.Interfaces {
		ours = append(ours, i.Name)
	}
	return killswitch.Arm(s.Path(d.Name), ours)
}

// RecordTunnel keeps a sandbox's DNS queries from bypassing a VPN tunnel that its workload has set up.
func (s kernelSandboxes) RecordTunnel(d overlay.Sandbox) { killswitch.RecordTunnel(s.Path(d.Name), d) }

// Sending reports whether a TCP socket of a sandbox has unacknowledged bytes, for the runners of stopped tasks. If the
// sockets cannot be read, it reports false.
func (s kernelSandboxes) Sending(name string) bool {
	c, err := nl.Open(s.Path(name))
	if err != nil {
		return false
	}
	defer c.Close()
	sending, _ := c.Sending()
	return sending
}

// List includes the sandboxes of which only the egress policy is left.
func (s kernelSandboxes) List() ([]string, error) {
	names, err := s.Sandboxes.List()
	names = append(names, s.egress.Sandboxes()...)
	slices.Sort(names)
	return slices.Compact(names), err
}

// Ensure creates or corrects a sandbox. An interface with a Wish is created by a CNI plugin instead. Ensure returns the
// addresses that the plugins have assigned, by network.
func (s kernelSandboxes) Ensure(ctx context.Context, d overlay.Sandbox) (map[model.NetworkID]driver.Given, error) {
	spec := sandbox.Spec{Name: d.Name, Adopted: d.Adopted, Administered: d.Administered, WithoutIPv6: d.WithoutIPv6}
	for _, i := range d.Interfaces {
		spec.Interfaces = append(spec.Interfaces, sandbox.Interface{
			Name: i.Name, MAC: i.MAC, Addrs: i.Addrs, MTU: i.MTU, VNI: i.VNI, Via: i.Via, DefaultVia: i.DefaultVia,
			Isolated: i.Isolated, Macvlan: sandbox.Macvlan{Parent: i.Parent, Mode: i.Mode, LAN: i.LAN},
			Foreign: i.Wish != nil, Moving: i.Moving, OnLink: i.OnLink, Multicast: i.Multicast,
		})
	}
	// Remove the plugins' interfaces that are no longer desired first, because a new one may have the same name.
	err := s.cni.Keep(ctx, d.Name, func(ifname string, w driver.Wish) bool {
		return slices.ContainsFunc(d.Interfaces, func(i overlay.Interface) bool {
			return i.Name == ifname && i.Wish != nil && i.Wish.Network == w.Network
		})
	})
	if err != nil {
		return nil, err
	}
	if err := s.Sandboxes.Ensure(ctx, spec); err != nil {
		return nil, err
	}
	given, anyAttached := map[model.NetworkID]driver.Given{}, false
	for _, i := range d.Interfaces {
		if i.Wish == nil {
			continue
		}
		g, made, err := s.cni.Attach(ctx, d.Name, i.Name, s.Path(d.Name), *i.Wish)
		if err != nil {
			return given, err
		}
		given[i.Wish.Network], anyAttached = g, anyAttached || made
	}
	if anyAttached { // restore the default routes, which plugins may have changed
		err = s.Sandboxes.Ensure(ctx, spec)
	}
	if err != nil {
		return given, err
	}
	return given, s.egress.Wired(ctx, d) // the egress policy can now forget the former interfaces
}

// Filter makes a sandbox accept only the clients of f, or all if f is nil. flows.Keep saves the connection counters
// that a change would delete.
func (s kernelSandboxes) Filter(ctx context.Context, name string, f *policy.Filter) error {
	if s.flows.Counts() {
		return policykernel.ApplyCounting(ctx, s.clocks, s.Path(name), f, func() { s.flows.Keep(name) })
	}
	return policykernel.Apply(ctx, s.clocks, s.Path(name), f)
}

// Delete deletes a sandbox even if a plugin fails. PruneAttachments then retries the plugin.
func (s kernelSandboxes) Delete(ctx context.Context, name string) error {
	if err := s.deleteNetwork(ctx, name); err != nil {
		return err
	}
	return s.egress.Release(ctx, name)
}

// deleteNetwork removes everything of a sandbox but its egress policy.
func (s kernelSandboxes) deleteNetwork(ctx context.Context, name string) error {
	if err := s.cni.Detach(ctx, name); err != nil {
		s.log.Warn("CNI plugins cannot take a sandbox off their network, trying again", "sandbox", model.ShortID(name), "err", err)
	}
	// An adopted namespace outlives its sandbox. It is held open to remove our tables after it has lost its name.
	ns, err := netns.Open(s.Path(name))
	if err != nil {
		return s.Sandboxes.Delete(ctx, name)
	}
	defer ns.Close()
	s.flows.Keep(name) // saves the connection counters
	if err := s.Sandboxes.Delete(ctx, name); err != nil {
		return err
	}
	s.flows.Deleted(ctx, name, ns.Path())
	return policykernel.Apply(ctx, s.clocks, ns.Path(), nil) // removes the filter
}

// PruneAttachments removes the attachments of plugins for sandboxes that are not kept.
func (s kernelSandboxes) PruneAttachments(ctx context.Context, keep func(name string) bool) {
	names, err := s.cni.Sandboxes()
	if err != nil {
		s.log.Warn("the attachments of CNI plugins cannot be listed", "err", err)
	}
	for _, name := range names {
		if keep(name) || ctx.Err() != nil {
			continue
		}
		if err := s.cni.Detach(ctx, name); err != nil {
			s.log.Debug("an attachment of CNI plugins is left", "sandbox", model.ShortID(name), "err", err)
		}
	}
}

// Leftovers returns the attachments that plugins have failed to remove.
func (s kernelSandboxes) Leftovers() []driver.Leftover { return s.cni.Leftovers() }

// Restore gives the namespace of a running sandbox its name again, after it was unmounted. It finds the namespace by
// the resolver's socket in it.
func (s kernelSandboxes) Restore(ctx context.Context, name string, sockets *executor.Sockets) error {
	sock, ok := sockets.UDP.(syscall.Conn)
	if !ok {
		return fmt.Errorf("sandbox %s: its resolver has no socket", name)
	}
	return s.Sandboxes.Restore(ctx, name, sock)
}

// Resolver opens the resolver's sockets in a sandbox.
func (s kernelSandboxes) Resolver(name string) (*executor.Sockets, error) {
	udp, tcp, err := sandbox.ListenDNS(s.Path(name))
	if err != nil {
		return nil, err
	}
	return &executor.Sockets{UDP: udp, TCP: tcp}, nil
}
