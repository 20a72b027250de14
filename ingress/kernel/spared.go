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

// partial holds a port of all addresses, except for loopback addresses at which other programs had bound it first, as
// systemd-resolved does with 127.0.0.53:53. These stay spared while the port is held, so that the programs can restart.
type partial struct {
	io.Closer
	spared []netip.Addr
}

// bindPartial holds a port whose wildcard address is in use. It returns nil unless the only obstacles are sockets of
// other programs on loopback addresses.
func (h *Holder) bindPartial(k ingress.PortKey) io.Closer {
	if k.HostIP.IsValid() {
		return nil
	}
	for own := range h.held {
		if own.Protocol == k.Protocol && own.Published == k.Published {
			return nil
		}
	}
	spared := hostport.OnlyLoopback(k.Protocol, k.Published)
	if len(spared) == 0 {
		return nil
	}
	k.HostIP = netip.AddrFrom4([4]byte{127, 77, 0, 1}) // any one address keeps others from binding the wildcard
	sock, err := bind(k, false)
	if err != nil {
		return nil
	}
	return partial{sock, spared}
}

// Spared returns the held ports at each address that is left to another program, in order.
func (h *Holder) Spared() []ingress.PortKey {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []ingress.PortKey
	for k, sock := range h.held {
		p, _ := sock.(partial)
		for _, k.HostIP = range p.spared {
			out = append(out, k)
		}
	}
	slices.SortFunc(out, func(a, b ingress.PortKey) int { return cmp.Compare(a.String(), b.String()) })
	return out
}

// sparing returns the host's table with rules that neither translate nor refuse the host's own packets to these ports.
func sparing(t nft.Table, spared []ingress.PortKey) nft.Table {
	for i, c := range t.Chains {
		for _, k := range spared {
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

// Spared is Holder.Spared. It may be called at any time.
func (k *MeshApplier) Spared() []ingress.PortKey { return k.holder.Spared() }

// sparedOf is Spared without the ports that are about to be released.
func (k *MeshApplier) sparedOf(ports []ingress.Port) []ingress.PortKey {
	return slices.DeleteFunc(k.Spared(), func(s ingress.PortKey) bool {
		s.HostIP = netip.Addr{}
		return !slices.ContainsFunc(ports, func(p ingress.Port) bool { return p.Key() == s })
	})
}
