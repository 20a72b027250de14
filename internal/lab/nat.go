package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// A node behind NAT has a gateway of its own, as in a cloud. The gateway has the node's address on the underlay, and
// translates it in both directions. No route leads to the private addresses of other nodes.
//
//	br0 ── eth0 192.0.2.N │ gateway │ inside 172.31.0.254 ── eth0 172.31.0.N │ node

// AllNodes in Config.NAT stands for every node, also those that are added later.
const AllNodes = "all"

const insideDevice = "inside"

var gatewayPrefix = netip.MustParsePrefix("172.31.0.254/24")

// PrivateAddr returns the address that a node's interface has if the node is behind NAT.
func PrivateAddr(node string) netip.Addr {
	i, err := nodeIndex(node)
	if err != nil {
		return netip.Addr{}
	}
	return netip.AddrFrom4([4]byte{172, 31, 0, byte(i)})
}

func behindNAT(nat []string, node string) bool {
	return node != Outside && (slices.Contains(nat, AllNodes) || slices.Contains(nat, node))
}

func (c Config) checkNAT() error {
	if len(c.NAT) > 0 && c.IPv6 {
		return errors.New("the lab's NAT translates only IPv4: leave out --nat or IPv6")
	}
	if c.Cloud && c.IPv6 {
		return errors.New("the lab's cloud has only IPv4: leave out --cloud or IPv6")
	}
	for _, node := range c.NAT {
		if i, err := nodeIndex(node); node != AllNodes && (err != nil || i == outsideIndex) {
			return fmt.Errorf("%q cannot be behind NAT: expected n1, n2, … or %s", node, AllNodes)
		}
	}
	return nil
}

// createGateway connects a node to a new gateway, and that to a port with the node's name. The gateway exists until the
// returned namespace is closed.
func (l *links) createGateway(name string, node *netns.Handle, cloud bool) (*netns.Handle, error) {
	ns, err := netns.New()
	if err != nil {
		return nil, err
	}
	if err = l.createVeth(name, underlayDevice, underlayMAC(name), ns); err == nil {
		err = setUpGateway(ns, name, node, cloud)
	}
	if err != nil {
		ns.Close()
		return nil, fmt.Errorf("its NAT gateway: %w", err)
	}
	return ns, nil
}

func setUpGateway(ns *netns.Handle, name string, node *netns.Handle, cloud bool) error {
	c, err := nl.Open(ns.Path())
	if err != nil {
		return err
	}
	defer c.Close()
	public, private, l := Addr(name), PrivateAddr(name), &links{c: c}
	err = errors.Join(
		l.createVeth(insideDevice, underlayDevice, model.MAC{}, node),
		l.up(underlayDevice), l.addAddr(underlayDevice, netip.PrefixFrom(public, 24)),
		l.up(insideDevice), c.Sysctl("net/ipv4/ip_forward", "1"),
	)
	if cloud {
		private = CloudAddr(name)
		err = errors.Join(err, l.routeCloud(private))
	} else {
		err = errors.Join(err, l.addAddr(insideDevice, gatewayPrefix))
	}
	if err != nil {
		return err
	}
	tables, err := nft.Open(ns)
	if err != nil {
		return err
	}
	defer tables.Close()
	chain := func(name string, hook uint32, parts ...nft.Part) nft.Chain {
		rules := []nft.Rule{nft.R(nft.INet, parts...)}
		return nft.Chain{Name: name, Base: &nft.Base{Type: "nat", Hook: hook}, Rules: rules}
	}
	t := nft.Table{Family: nft.INet, Name: "nat", Chains: []nft.Chain{
		chain("in", unix.NF_INET_PRE_ROUTING, nft.DaddrIn(netip.PrefixFrom(public, 32)), nft.DNAT(private.AsSlice())),
		chain("out", unix.NF_INET_POST_ROUTING, nft.SaddrIn(netip.PrefixFrom(private, 32)), nft.SNATTo(public)),
	}}
	if cloud { // packets within the private network keep their source
		out := &t.Chains[1]
		out.Rules = slices.Insert(out.Rules, 0, nft.R(nft.INet, nft.DaddrIn(cloudNetwork), nft.Accept()))
	}
	_, err = tables.Ensure(context.Background(), &nft.Memo{}, t)
	return err
}

// useGateway gives a node behind NAT its private address and its default route.
func (l *links) useGateway(own netip.Prefix, gateway netip.Addr) error {
	if err := l.addAddr(underlayDevice, own); err != nil {
		return err
	}
	all := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	return l.addRoute(underlayDevice, nl.Route{Dst: all, Via: gateway, Onlink: !own.Contains(gateway)})
}
