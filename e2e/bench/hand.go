package main

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// handDir and handName are the location of a node's manually created sandbox.
const (
	handDir  = "/run/bench"
	handName = "hand"
)

// handLinks creates the minimal setup that a user could create with `ip` and `bridge`: a veth pair, a bridge, and a
// VXLAN device with static entries for the other node.
func handLinks(host, in *nl.Conn, a [4]netip.Addr, mtu int) error {
	local, remote, addr, peer := a[0], a[1], a[2], a[3]
	if err := host.AddBridge("hbr", model.MAC{}, mtu); err != nil {
		return err
	}
	if err := host.AddVXLAN("hvx", mtu, nl.VXLAN{VNI: 77, Local: local, Port: 4790, Proxy: true}, host.NS()); err != nil {
		return err
	}
	if err := host.AddVeth(mtu, nl.Veth{Name: "hve"}, nl.Veth{Name: "eth0", MAC: model.MACFor(addr), NS: in.NS()}); err != nil {
		return err
	}
	links := map[string]nl.Link{}
	for _, name := range []string{"hbr", "hvx", "hve"} {
		l, _, err := host.Link(name)
		if err != nil {
			return err
		}
		links[name] = l
		if name != "hbr" {
			if err := host.SetMaster(l.Index, links["hbr"].Index); err != nil {
				return err
			}
		}
		if err := host.SetUp(l.Index); err != nil {
			return err
		}
	}
	vx := links["hvx"].Index
	if err := host.SetNeighs([]nl.Neigh{
		{Index: vx, MAC: model.MACFor(peer), VTEP: remote},
		{Index: vx, MAC: model.MACFor(peer), Addr: peer},
	}); err != nil {
		return err
	}
	eth, _, err := in.Link("eth0")
	if err != nil {
		return err
	}
	if err := in.AddAddr(eth.Index, netip.PrefixFrom(addr, 24)); err != nil {
		return err
	}
	return in.SetUp(eth.Index)
}
