package dockerspec

import (
	"cmp"
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
)

// Machine returns the kernel's name for an architecture of Go, as Docker reports it for nodes.
func Machine(arch string) string {
	return cmp.Or(map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[arch], arch)
}

// NodeAddr returns the address that a node advertises, or the zero Addr.
func NodeAddr(d model.NodeDescription) netip.Addr { return cmp.Or(d.GossipAddr.Addr(), d.VTEP) }
