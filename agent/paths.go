package agent

import (
	"context"
	"errors"
	"math"
	"net/netip"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/pulse"
	"github.com/swarmnet/swarmnet/pathmtu"
	pathkernel "github.com/swarmnet/swarmnet/pathmtu/kernel"
)

const (
	// pathTick is the interval at which new nodes are noticed.
	pathTick = 2 * time.Second
	// parallelPaths is the maximum number of paths that are measured at the same time.
	parallelPaths = 8
)

// paths sends packets that test the ways to other nodes and their tasks.
type paths interface {
	Search(ctx context.Context, net pathNet, to pathmtu.Peer, last int) (size int, err error)
	// Echo returns nil if the data path to a node works.
	Echo(ctx context.Context, set swarmnet.AssignmentSet, to swarmnet.Node) error
	// Check calls answered for each of the packets that returns.
	Check(ctx context.Context, c *pathkernel.Checker, net pathNet, checks []pathkernel.Check, answered func(int)) error
	// Entered returns a number that changes if the node has traffic for others.
	Entered() uint64
	// Nudger notes the connections of published ports to tasks. It returns a function that nudges their clients, and
	// the sockets to peers in the sandboxes at some paths.
	Nudger(tasks, peers map[netip.Addr]bool) func(sandboxes []string) error
}

// pathNet has the parameters that all paths from this node share.
type pathNet struct {
	self pathmtu.Peer
	port uint16       // UDP port of VXLAN
	vni  swarmnet.VNI // VNI of the ingress network
	// encrypted is set if the ingress network is. Probes then pass the tunnel.
	encrypted bool
}

// pathNetOf returns the parameters. ok is false if the node has no address on the ingress network yet.
func pathNetOf(set swarmnet.AssignmentSet) (n pathNet, ok bool) {
	if n.self, ok = pathmtu.PeerOf(set.Nodes[set.Self]); !ok {
		return n, false
	}
	n.port = set.Cluster.DataPathPort
	for _, network := range set.Networks {
		if network.Spec.Ingress {
			n.vni, n.encrypted = network.VNI, network.Encrypted
		}
	}
	return n, n.vni != 0
}

// probePaths measures the path MTUs to other nodes until ctx ends.
func (a *Agent) probePaths(ctx context.Context) error {
	var table pathmtu.Table
	tick := time.NewTimer(pulse.In(pathTick))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			tick.Reset(pulse.In(pathTick))
		}
		set := a.Assigned()
		net, ok := pathNetOf(set)
		if !ok {
			continue
		}
		for _, n := range a.reach.takeNarrow() {
			table.Recheck(n)
		}
		peers := pathmtu.Peers(set)
		a.probeDue(ctx, &table, net, peers)
		// A way that is not measured yet may be the reason for the value that the node has reported.
		if mtu := table.MTU(peers); !table.Behind() || mtu < a.ownMTU(math.MaxInt) {
			a.adoptPath(mtu)
		}
	}
}

func (a *Agent) probeDue(ctx context.Context, table *pathmtu.Table, net pathNet, peers []pathmtu.Peer) {
	due := table.Due(peers, time.Now())
	sizes, errs := make([]int, len(due)), make([]error, len(due))
	var wg sync.WaitGroup
	places := make(chan struct{}, parallelPaths)
	for i, p := range due {
		last := table.Last(p, time.Now())
		places <- struct{}{}
		wg.Go(func() {
			defer func() { <-places }()
			sizes[i], errs[i] = a.parts.paths.Search(ctx, net, p, last)
			// A changed result is only accepted if it is confirmed, because packets are also lost for other reasons.
			if errs[i] == nil && sizes[i] != last {
				var again int
				again, errs[i] = a.parts.paths.Search(ctx, net, p, sizes[i])
				sizes[i] = max(sizes[i], again)
			}
			if errs[i] != nil {
				sizes[i] = 0
			}
		})
	}
	wg.Wait()
	for i, p := range due {
		switch {
		case ctx.Err() != nil:
		case errs[i] == nil || errors.Is(errs[i], pathmtu.ErrSilent):
			table.Note(p, sizes[i], time.Now())
		default:
			a.cfg.Logger.Debug("a way is not probed", "peer", p.Node, "err", errs[i]) // it is retried soon, because the fabric may not exist yet
		}
	}
}

// adoptPath applies a new path MTU to the networks and reports it to the managers. 0 means that there is no result.
func (a *Agent) adoptPath(mtu int) {
	was := int(a.pathMTU.Load())
	if mtu == 0 || mtu == was {
		return
	}
	a.pathMTU.Store(int64(mtu))
	a.cfg.Logger.Info("the largest packet that arrives at every other node", "octets", mtu, "before", was)
	a.wakePlan()
	if device, err := a.parts.fabric.UnderlayMTU(); err == nil {
		a.tellMTU(device)
	}
}

// tellMTU reports the node's MTU to the managers if it has changed.
func (a *Agent) tellMTU(device int) {
	if told := a.toldMTU.Load(); told != 0 && int(told) != a.ownMTU(device) {
		a.session.Describe()
	}
}

// ownMTU returns the node's MTU for the managers. Before the first measurement, this is the value that was reported
// before the restart.
func (a *Agent) ownMTU(device int) int {
	path := int(a.pathMTU.Load())
	if path == 0 {
		set := a.Assigned()
		if self := set.Nodes[set.Self].Description; self.VTEP == a.cfg.VTEP {
			path = self.UnderlayMTU
		}
	}
	if path > 0 && path < device {
		return path
	}
	return device
}

// kernelPaths measures the paths of the real kernel.
type kernelPaths struct{ fabric, crypt string }

func (k kernelPaths) prober(net pathNet) pathkernel.Prober {
	p := pathkernel.Prober{Fabric: k.fabric, Self: net.self, Port: net.port, VNI: net.vni}
	if net.encrypted {
		p.Crypt = k.crypt
	}
	return p
}

func (k kernelPaths) Search(ctx context.Context, net pathNet, to pathmtu.Peer, last int) (int, error) {
	_, size, err := k.prober(net).Search(ctx, to, last)
	return size, err
}

func (k kernelPaths) Check(ctx context.Context, c *pathkernel.Checker, net pathNet, checks []pathkernel.Check,
	answered func(int)) error {
	return c.Run(ctx, k.prober(net), checks, answered)
}

func (k kernelPaths) Entered() uint64 {
	n, _ := pathkernel.Entered(k.fabric) // without a fabric there is no traffic
	return n
}

// Echo tests the data path to a node. Without an ingress network, it can only test whether the node's host answers.
func (k kernelPaths) Echo(ctx context.Context, set swarmnet.AssignmentSet, to swarmnet.Node) error {
	net, ok := pathNetOf(set)
	peer, has := pathmtu.PeerOf(to)
	switch {
	case ok && has:
		return k.prober(net).Echo(ctx, peer)
	case peer.VTEP.IsValid():
		return pathkernel.Ping(ctx, "", peer.VTEP)
	}
	return pathmtu.ErrSilent
}
