package kernel

import (
	"cmp"
	"io"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/hostport"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// partialSocket holds a port on all addresses, except for loopback addresses at which other programs had bound it
// first, as systemd-resolved does with 127.0.0.53:53. These stay exempt while the port is held, so that the programs
// can restart.
type partialSocket struct {
	io.Closer
	exemptAddrs []netip.Addr
}

// bindExceptLoopback holds a port whose wildcard address is in use. It returns nil unless the only obstacles are
// sockets of other programs on loopback addresses.
func (h *Holder) bindExceptLoopback(k ingress.PortKey) io.Closer {
	if k.HostIP.IsValid() {
		return nil
	}
	for held := range h.held {
		if held.Protocol == k.Protocol && held.Published == k.Published && held.SharesAddress(k) {
			return nil
		}
	}
	exempt := hostport.OnlyLoopback(k.Protocol, k.Published)
	if len(exempt) == 0 {
		return nil
	}
	if k.Family == ingress.OnlyIPv6 { // there is no second loopback address to bind
		return partialSocket{noSocket{}, exempt}
	}
	k.Family = ingress.BothFamilies
	k.HostIP = netip.AddrFrom4([4]byte{127, 77, 0, 1}) // any one address keeps others from binding the wildcard
	const mayLackAddr = false
	sock, err := bindPort(k, mayLackAddr)
	if err != nil {
		return nil
	}
	return partialSocket{sock, exempt}
}

// Spared returns the exemptions from the held ports, sorted. Each is a port at a loopback address that another program
// has bound, and that the host's table therefore leaves alone.
func (h *Holder) Spared() []ingress.PortKey {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []ingress.PortKey
	for k, sock := range h.held {
		p, _ := sock.(partialSocket)
		for _, k.HostIP = range p.exemptAddrs {
			out = append(out, k)
		}
	}
	slices.SortFunc(out, func(a, b ingress.PortKey) int { return cmp.Compare(a.String(), b.String()) })
	return out
}

// withExemptions returns the host's table with rules that neither translate nor refuse the host's own packets to the
// exempt addresses and ports.
func withExemptions(t nft.Table, exemptions []ingress.PortKey) nft.Table {
	for i, c := range t.Chains {
		for _, k := range exemptions {
			to := []nft.Part{
				nft.DaddrIn(netip.PrefixFrom(k.HostIP, k.HostIP.BitLen())), nft.L4Proto(protoNumber(k.Protocol)),
				nft.Dport.Is(k.Published),
			}
			switch c.Name {
			case "output":
				c.Rules = slices.Insert(c.Rules, 0, nft.R(nft.INet, append(to, nft.Accept())...))
			case "input":
				c.Rules = slices.Insert(c.Rules, 0, nft.R(nft.INet, append(to, nft.IIFName("lo"), nft.Accept())...))
			}
		}
		t.Chains[i] = c
	}
	return t
}

// Spared returns the exemptions from the held ports: see Holder.Spared. It may be called at any time.
func (k *MeshApplier) Spared() []ingress.PortKey { return k.holder.Spared() }

// exemptionsFor returns the exemptions of the given ports. Unlike Spared, it omits those of ports that are about to be
// released.
func (k *MeshApplier) exemptionsFor(ports []ingress.Port) []ingress.PortKey {
	return slices.DeleteFunc(k.Spared(), func(s ingress.PortKey) bool {
		s.HostIP = netip.Addr{}
		return !slices.ContainsFunc(ports, func(p ingress.Port) bool { return p.Key() == s })
	})
}
