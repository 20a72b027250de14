package kernel

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"sync"

	"github.com/swarmnet/swarmnet/doctor/synprobe"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Limits of a check. Of more ports or tasks, each check takes a random sample.
const (
	mostTargets  = 256
	mostBalanced = 8 // probes on one port, which the balancer spreads over its tasks
)

// Node checks the published TCP ports of one node.
type Node struct {
	Set    model.AssignmentSet
	Mesh   ingress.Mesh
	Fabric string     // path of the namespace
	Local  netip.Addr // the host's own data path address; behind NAT, others use another
	// Peers are asked in turn until one has called Send.
	Peers []model.NodeID
	Ask   func(context.Context, model.NodeID, synprobe.Series, []netip.AddrPort) ([]bool, error)
}

type target struct {
	port *ingress.Port
	addr netip.AddrPort
}

// Check has another node probe on each port. It also probes from the host through the balancer, and from the fabric on
// each local task, so that a fault at one hop hides none behind it.
func (n Node) Check(ctx context.Context) ([]*pb.FailedKnock, error) {
	outside, balanced, direct := n.targets()
	var failed [3][]*pb.FailedKnock
	g := panics.WithLimit(-1)
	g.Go(func() (err error) {
		for _, peer := range n.Peers {
			if failed[0], err = n.follow(ctx, peer, "", outside); err == nil {
				break
			}
		}
		return err
	})
	g.Go(func() (err error) { failed[1], err = n.follow(ctx, n.Set.Self, "", balanced); return err })
	g.Go(func() (err error) { failed[2], err = n.follow(ctx, n.Set.Self, n.Fabric, direct); return err })
	err := g.Wait()
	return slices.Concat(failed[:]...), err
}

func (n Node) targets() (outside, balanced, direct []target) {
	public := n.Set.Nodes[n.Set.Self].Description.VTEP.Unmap()
	entries := append(n.floating(), public)
	for _, p := range n.Mesh.Ports {
		if s, ok := n.Set.Services[p.Service]; !ok || p.Protocol != model.TCP || s.Spec.HasPolicy() {
			continue
		}
		tasks := map[bool]int{} // by family
		for _, b := range p.Backends {
			tasks[b.Addr.Is6()]++
			if b.Node == n.Mesh.Node && b.Addr.Is4() {
				direct = append(direct, target{&p, netip.AddrPortFrom(b.Addr, b.Port)})
			}
		}
		for _, at := range entries {
			own := at
			if at == public {
				own = n.Local
			}
			isOpen := cmp.Or(p.HostIP, own) == own || at == public && p.Private.Contains(own)
			if count := tasks[at.Is6()]; count > 0 && isOpen {
				if !p.IsPrivate() { // other nodes may arrive on an interface that it does not admit
					outside = append(outside, target{&p, netip.AddrPortFrom(at, p.Published)})
				}
				for range min(4*count-3, mostBalanced) {
					balanced = append(balanced, target{&p, netip.AddrPortFrom(own, p.Published)})
				}
			}
		}
	}
	return outside, balanced, direct
}

// floating returns the floating IPs that the host has.
func (n Node) floating() (out []netip.Addr) {
	addrs, _ := net.InterfaceAddrs() // an error leaves them unchecked
	for _, a := range addrs {
		p, _ := netip.ParsePrefix(a.String())
		if _, floats := n.Set.Cluster.FloatingAt(p.Addr()); floats {
			out = append(out, p.Addr())
		}
	}
	return out
}

// follow watches the host and the fabric while a node probes from a namespace.
func (n Node) follow(ctx context.Context, from model.NodeID, ns string, targets []target,
) (out []*pb.FailedKnock, err error) {
	if len(targets) == 0 {
		return nil, nil
	}
	rand.Shuffle(len(targets), reflect.Swapper(targets))
	targets = targets[:min(len(targets), mostTargets)]
	series, addrs := synprobe.Series(rand.Uint32()&synprobe.SeriesMask), make([]netip.AddrPort, len(targets))
	for i, t := range targets {
		addrs[i] = t.addr
	}
	var taps [2]*tap
	for i, path := range []string{"", n.Fabric} {
		if taps[i], err = openTap(path, series); err != nil {
			return nil, err
		}
		defer taps[i].close()
	}
	var accepted []bool
	if from == n.Set.Self {
		accepted, err = Send(ctx, ns, series, addrs, Grace(n.Set))
	} else if accepted, err = n.Ask(ctx, from, series, addrs); err == nil && len(accepted) != len(addrs) {
		err = errors.New("the other node has not answered for every address")
	}
	if err != nil {
		return nil, err
	}
	if err := taps[0].read(); err != nil {
		return nil, err
	}
	if err := taps[1].read(); err != nil {
		return nil, err
	}
	host := sync.OnceValue(func() *hostView { return readHost(ctx, taps[0].seen) })
	for i, t := range targets {
		trace := synprobe.Trace{Host: taps[0].seen[i], Fabric: taps[1].seen[i], Accepted: accepted[i]}
		trace.Backend = t.backend(trace.Fabric)
		f := &pb.FailedKnock{Service: string(t.port.Service), Addr: t.addr.String(), From: string(from)}
		hop := trace.LostAt()
		switch {
		case hop == "":
			continue
		case ns != "":
			hop, trace.Backend = synprobe.Task, t.addr
		case hop == synprobe.Fabric || hop == synprobe.Mesh:
		case from == n.Set.Self: // the host's rules for its own packets say nothing about clients
			continue
		case hop == synprobe.Host && host().restricts(trace.Host[0]):
			continue
		case hop != synprobe.Network:
			f.Cause = host().explain(hop, trace.Host[0])
		}
		f.Hop, f.Backend, f.Refused = string(hop), trace.Backend.String(), trace.Fabric.Refused()
		out = append(out, f)
	}
	return out, nil
}

// backend returns the task to which the fabric has sent a probe last, or zero.
func (t target) backend(seen synprobe.Seen) netip.AddrPort {
	for _, p := range slices.Backward(seen) {
		if slices.ContainsFunc(t.port.Backends, func(b ingress.Backend) bool { return b.Addr == p.To.Addr() }) {
			return p.To
		}
	}
	return netip.AddrPort{}
}
