package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	firewallkernel "github.com/swarmnet/swarmnet/ingress/firewall/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/hostport"
	"github.com/swarmnet/swarmnet/model"
)

// PortPublishers returns a function that names the service or task of the cluster that publishes a port of this host,
// or returns an empty string. The function reads the
// assignments only once.
func (a *Agent) PortPublishers() func(model.PortSpec) string {
	byNumber := sync.OnceValue(func() map[uint16][]clusterPort { return clusterPorts(a.Assigned()) })
	return func(p model.PortSpec) string {
		for _, q := range byNumber()[p.Published] {
			if p.Clashes(q.PortSpec) {
				return q.publisher
			}
		}
		return ""
	}
}

// clusterPort is a port of this host that a service or one of its tasks publishes.
type clusterPort struct {
	model.PortSpec
	publisher string
}

// clusterPorts returns the clusterPorts of a set by their number, those of the routing mesh first.
func clusterPorts(set model.AssignmentSet) map[uint16][]clusterPort {
	byNumber := map[uint16][]clusterPort{}
	add := func(ports []model.PortSpec, mode model.PublishMode, publisher string) {
		for _, p := range ports {
			if p.Mode == mode {
				byNumber[p.Published] = append(byNumber[p.Published], clusterPort{p, publisher})
			}
		}
	}
	for _, s := range set.Services {
		add(s.Ports, model.PublishIngress, "service "+s.Spec.Name)
	}
	for _, t := range set.Tasks {
		if !t.Status.State.Terminal() && t.Desired <= model.DesireDraining { // it should still run
			add(t.Ports, model.PublishHost, "task "+t.Name())
		}
	}
	return byNumber
}

// PortHolder returns the holder of a host port: a service of the cluster or another program. If the port is free, it
// returns an empty string.
func (a *Agent) PortHolder(p model.PortSpec) string { return a.PortHolders()(p) }

// PortHolders returns a function like PortHolder, for a caller that asks about many ports.
func (a *Agent) PortHolders() func(model.PortSpec) string {
	publisher := a.PortPublishers()
	stopping := sync.OnceValue(func() map[uint16][]model.PortSpec { return stoppingPorts(a.Assigned()) })
	return func(p model.PortSpec) string {
		if who := publisher(p); who != "" {
			return who
		}
		if slices.ContainsFunc(stopping()[p.Published], p.Clashes) && a.holdsAnyPort(p) {
			return "" // a stopping task gives its port to the next owner: see ingress.Mesh.Stopping
		}
		return a.programOnPort(p)
	}
}

// programOnPort returns the other program that has bound a port of the host, or an empty string.
func (a *Agent) programOnPort(p model.PortSpec) string {
	// The node releases its own port a moment after its sandbox has ended. A port without a visible holder may just
	// have been released, too. So both cases are checked again for a while: the first until the deadline, and the
	// second maxHolderlessChecks times in a row.
	holderlessChecks, deadline := 0, time.Now().Add(portReleaseTimeout)
	for ; isPortInUse(p); time.Sleep(10 * time.Millisecond) {
		who, _ := hostport.Find(p.Protocol, p.HostIP, p.Published)
		switch {
		case who.PID != 0 && who.PID != os.Getpid(): // another program
			everywhere := !p.HostIP.IsValid() || p.HostIP.IsUnspecified()
			if everywhere && len(hostport.OnlyLoopback(p.Protocol, p.Published)) > 0 {
				// The program has the port only on loopback. It keeps that, and the node publishes on the other
				// addresses.
				return ""
			}
			return who.String()
		case a.holdsAnyPort(p) || who.PID != 0: // this daemon
			holderlessChecks = 0
		default: // no visible holder
			holderlessChecks++
		}
		if holderlessChecks >= maxHolderlessChecks || time.Now().After(deadline) {
			return "another program"
		}
	}
	return ""
}

const (
	// portReleaseTimeout bounds the wait for a port that this node still holds but no longer needs.
	portReleaseTimeout = 5 * time.Second
	// maxHolderlessChecks is the number of times that a port must be in use without a visible holder. The holder may have
	// ended between the two checks. A TCP socket that is bound but does not listen is never visible.
	maxHolderlessChecks = 20
)

// stoppingPorts returns the ports in host mode of this node's tasks that have been told to stop, by their number.
func stoppingPorts(set model.AssignmentSet) map[uint16][]model.PortSpec {
	byNumber := map[uint16][]model.PortSpec{}
	for _, t := range set.Tasks {
		if t.Status.State.Terminal() || t.Desired <= model.DesireDraining {
			continue
		}
		for _, p := range t.Ports {
			if p.Mode == model.PublishHost {
				byNumber[p.Published] = append(byNumber[p.Published], p)
			}
		}
	}
	return byNumber
}

// holdsAnyPort reports whether this node holds one of the ports, or one that conflicts with it.
func (a *Agent) holdsAnyPort(ports ...model.PortSpec) bool {
	byNumber := map[uint16][]model.PortSpec{}
	for _, p := range ports {
		byNumber[p.Published] = append(byNumber[p.Published], p)
	}
	return slices.ContainsFunc(a.parts.balancer.Held(), func(held model.PortSpec) bool {
		return slices.ContainsFunc(byNumber[held.Published], held.Clashes)
	})
}

// Spared returns the loopback addresses at which a published port is not forwarded, because another program has bound
// it there.
func (a *Agent) Spared() []ingress.PortKey { return a.parts.balancer.Spared() }

// PrivateRanges returns the addresses at which this node has opened its private ports. Such a port is published with
// ip=RANGE, and is open only at the node's addresses in that range.
func (a *Agent) PrivateRanges() []ingress.PrivateRange { return a.parts.balancer.PrivateRanges() }

// Published returns the ports that the host forwards to the fabric.
func (a *Agent) Published() []firewall.Published { return a.parts.balancer.Published() }

// IncomingRules returns the chains of the host's firewalls for incoming traffic, as far as they are readable.
func (a *Agent) IncomingRules(ctx context.Context) []firewall.Chain {
	chains, _ := a.parts.gate.Incoming(ctx)
	return chains
}

// GateStatus says how far the published ports obey the host's rules for incoming traffic.
func (a *Agent) GateStatus() firewallkernel.GateStatus { return a.parts.gate.Status() }

// WaitPortsFree blocks until this node holds none of these ports, for example after their sandbox was stopped, or
// until ctx ends.
func (a *Agent) WaitPortsFree(ctx context.Context, ports []model.PortSpec) {
	// The pause grows with the number of ports, because each check holds a lock that their release needs, too.
	tick := time.NewTicker(2*time.Millisecond + time.Duration(len(ports))*5*time.Microsecond)
	defer tick.Stop()
	for a.holdsAnyPort(ports...) {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// AddressWarnings returns a warning for each address of the ports that the host lacks. Such a port is not refused,
// because the address may appear later, as that of a VPN does. A floating IP is expected to come and go.
func (a *Agent) AddressWarnings(ports []model.PortSpec) (warnings []string) {
	cluster, checked := a.Assigned().Cluster, map[netip.Addr]bool{}
	for _, p := range ports {
		if !p.HostIP.IsValid() || p.HostIP.IsUnspecified() || checked[p.HostIP] {
			continue
		}
		checked[p.HostIP] = true
		if _, floats := cluster.FloatingAt(p.HostIP); !floats && lacksAddr(p.HostIP) {
			warnings = append(warnings, fmt.Sprintf("the host has no address %s, so its ports stay closed: "+
				"add the address, or publish on another", p.HostIP))
		}
	}
	return warnings
}

// lacksAddr reports whether programs of the host cannot bind to an address.
func lacksAddr(addr netip.Addr) bool {
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 0)))
	if err == nil {
		c.Close()
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}

// isPortInUse tests whether a port of the host is in use, by binding it for a moment.
func isPortInUse(p model.PortSpec) bool {
	syscall.ForkLock.RLock() // a task that starts now would keep a copy of the socket: see hostport.FreedWithin
	defer syscall.ForkLock.RUnlock()
	addrs := []netip.Addr{p.HostIP}
	if !p.HostRange().IsValid() && !p.IsOneFamily() {
		addrs = []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}
	}
	for _, addr := range addrs {
		at := netip.AddrPortFrom(addr, p.Published).String()
		var c interface{ Close() error }
		var err error
		switch p.Protocol {
		case model.TCP:
			c, err = net.Listen("tcp"+familySuffix(addr), at)
		case model.UDP:
			c, err = net.ListenPacket("udp"+familySuffix(addr), at)
		default:
			continue
		}
		if err == nil {
			c.Close()
		} else if errors.Is(err, syscall.EADDRINUSE) {
			return true
		}
	}
	return false
}

func familySuffix(a netip.Addr) string {
	if a.Is4() {
		return "4"
	}
	return "6"
}
