package pathloop

import (
	"context"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
	pathmtukernel "github.com/swarmnet/swarmnet/overlay/pathmtu/kernel"
)

// Prober sends packets that test the ways to other nodes.
type Prober interface {
	Search(ctx context.Context, net Net, to pathmtu.Peer, last int) (size int, err error)
	// Echo returns nil if the data path to a node works.
	Echo(ctx context.Context, set model.AssignmentSet, to model.Node) error
	// Check calls answered for each of the packets that returns.
	Check(ctx context.Context, c *pathmtukernel.Checker, net Net, checks []pathmtukernel.Check, answered func(int)) error
	// PingInTunnel returns nil if a node answers through the tunnel. It needs no ingress network.
	PingInTunnel(ctx context.Context, to model.Node) error
	// Entered returns a number that changes if the node has traffic for others.
	Entered() uint64
}

// Net has the parameters that all paths from this node share.
type Net struct {
	self pathmtu.Peer
	Port uint16    // UDP port of VXLAN
	VNI  model.VNI // VNI of the ingress network
	// encrypted is set if the ingress network is. Probes then pass the tunnel.
	encrypted  bool
	tunnelPort uint16
}

// netOf returns the parameters. ok is false if the node has no address on the ingress network yet.
func netOf(set model.AssignmentSet) (n Net, ok bool) {
	if n.self, ok = pathmtu.PeerOf(set.Nodes[set.Self]); !ok {
		return n, false
	}
	n.Port = set.Cluster.DataPathPort
	n.tunnelPort = set.Cluster.Encryption.Port
	for _, network := range set.Networks {
		if network.Spec.Ingress {
			n.VNI, n.encrypted = network.VNI, network.Encrypted
		}
	}
	return n, n.VNI != 0
}

// Kernel is the Prober of the real kernel. Its fields are the paths of network namespaces.
type Kernel struct{ Fabric, Crypt string }

func (k Kernel) prober(net Net) pathmtukernel.Prober {
	p := pathmtukernel.Prober{Fabric: k.Fabric, Self: net.self, Port: net.Port, VNI: net.VNI}
	if net.encrypted {
		p.Crypt = k.Crypt
		p.TunnelPort = net.tunnelPort
	}
	return p
}

func (k Kernel) Search(ctx context.Context, net Net, to pathmtu.Peer, last int) (int, error) {
	_, size, err := k.prober(net).Search(ctx, to, last)
	return size, err
}

func (k Kernel) Check(ctx context.Context, c *pathmtukernel.Checker, net Net, checks []pathmtukernel.Check,
	answered func(int)) error {
	return c.Run(ctx, k.prober(net), checks, answered)
}

func (k Kernel) PingInTunnel(ctx context.Context, to model.Node) error {
	return pathmtukernel.Ping(ctx, k.Crypt, overlay.TunnelAddr(to.Index))
}

func (k Kernel) Entered() uint64 {
	n, _ := pathmtukernel.Entered(k.Fabric) // without a fabric there is no traffic
	return n
}

// Echo tests the data path to a node. Without an ingress network, it can only test whether the node's host answers.
func (k Kernel) Echo(ctx context.Context, set model.AssignmentSet, to model.Node) error {
	net, ok := netOf(set)
	peer, has := pathmtu.PeerOf(to)
	switch {
	case ok && has:
		return k.prober(net).Echo(ctx, peer)
	case to.Description.OutboundOnly:
		return k.PingInTunnel(ctx, to)
	case peer.VTEP.IsValid():
		return pathmtukernel.Ping(ctx, "", peer.VTEP)
	}
	return pathmtu.ErrSilent
}
