package daemon

import (
	"maps"
	"net/netip"
	"os"
	"slices"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/internal/linux/hostlinks"
	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns"
)

// withSubnetHints adds the facts that only the choice of a subnet needs: the pools to choose from, and as env.Needed
// the destinations that a new subnet should not overlap.
func (d *daemon) withSubnetHints(env local.Env) local.Env {
	env.Pools = d.cfg.AddressPools
	var err error
	env.Needed, err = hostlinks.PrivateRoutes()
	if err != nil {
		d.log.Warn("the host's routing tables cannot be read: a new subnet may overlap one", "err", err)
	}
	for _, server := range d.cfg.knownNameServers() {
		env.Needed = append(env.Needed, netip.PrefixFrom(server, server.BitLen()))
	}
	env.Needed = append(env.Needed, rangesForOverlays(env.Pools, env.Cluster)...)
	return env
}

// rangesForOverlays returns the lower halves of the node's pools that the cluster uses, too. The managers do not know the
// node's networks. So they begin at the bottom, and the node in the middle.
func rangesForOverlays(pools []model.AddrPool, cluster []model.Network) (halves []netip.Prefix) {
	lowerHalf := func(p netip.Prefix) netip.Prefix { return netip.PrefixFrom(p.Addr(), p.Bits()+1) }
	for _, pool := range pools {
		half := lowerHalf(pool.Base)
		isInHalf := func(sub model.Subnet) bool { return half.Overlaps(sub.Prefix) }
		if slices.ContainsFunc(cluster, func(n model.Network) bool { return slices.ContainsFunc(n.Subnets, isInHalf) }) {
			halves = append(halves, half)
		}
		// A new cluster avoids the node's pools, unless these leave it no room.
		for _, usual := range model.DefaultClusterSpec().AddrPools {
			if pool.Base.Bits() <= usual.Base.Bits() && pool.Base.Overlaps(usual.Base) {
				halves = append(halves, lowerHalf(usual.Base))
			}
		}
	}
	return halves
}

// moveBridgeOffCluster gives an empty predefined bridge another subnet if a network of the cluster overlaps it. The
// cluster may have chosen that before this node joined.
func (d *daemon) moveBridgeOffCluster(set model.AssignmentSet) {
	networks := slices.Collect(maps.Values(set.Networks))
	if !d.local.Read().BridgeOverlaps(networks) {
		return
	}
	env, err := agent.HostEnv(d.cfg.RunDir)
	if err == nil {
		env.Cluster = networks
		env = d.withSubnetHints(env)
		_, err = d.local.Step(func(st local.State) (local.State, error) { return st.Predefine(env), nil })
	}
	if err != nil {
		d.log.Warn("the network bridge overlaps a network of the cluster, and cannot be moved", "err", err)
	}
}

// knownNameServers returns the name servers of the daemon, of the host, and of systemd-resolved.
func (c Config) knownNameServers() (out []netip.Addr) {
	for _, file := range []string{c.ResolvConf, dns.ResolvedFile} {
		text, _ := os.ReadFile(file) // a missing file names none
		for _, server := range dns.HostUpstreams(text) {
			out = append(out, server.Addr())
		}
	}
	return append(out, c.DNS...)
}

func (c Config) poolRanges() (out []netip.Prefix) {
	for _, pool := range c.AddressPools {
		out = append(out, pool.Base)
	}
	return out
}

// routesAndPools returns the ranges that a new cluster's networks must avoid, as the agent will report them. The pools
// are reserved for the node's own networks.
func (c Config) routesAndPools() ([]netip.Prefix, error) {
	routes, err := agent.HostRoutes()
	var all ipam.Routes
	for _, p := range append(routes, c.poolRanges()...) {
		all.Add(p)
	}
	return all.List(), err
}

// storedNetworks returns the networks of the cluster that this node knew before the daemon started.
func (c Config) storedNetworks() []model.Network {
	set, _ := StoredAssignments(c.DataDir) // outside a cluster, there are none
	return slices.Collect(maps.Values(set.Networks))
}
