package kernel

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// picks creates the chains that select one of n backends, one for each n.
type picks struct {
	v6     bool
	prefix string     // prefix of the chains' names
	when   []nft.Part // conditions on the packet
	made   map[int]nft.Chain
	dnat   func(n int) nft.Part // translation to one of the first n backends
}

func (p *picks) of(n int) string {
	name := p.prefix + "pick" + strconv.Itoa(n) + "v" + suffix(p.v6)
	if _, ok := p.made[n]; !ok {
		p.made[n] = nft.Chain{Name: name, Rules: []nft.Rule{p.rule(n)}}
	}
	return name
}

// rule returns a rule that translates packets with the parts chosen to one of the first n backends.
func (p *picks) rule(n int, chosen ...nft.Part) nft.Rule {
	return nft.R(nft.INet, slices.Concat([]nft.Part{nft.NFProto(p.v6)}, chosen, p.when, []nft.Part{p.dnat(n)})...)
}

func (p *picks) chains() []nft.Chain {
	return slices.SortedFunc(maps.Values(p.made), func(a, b nft.Chain) int { return strings.Compare(a.Name, b.Name) })
}

// portPicks has the backends of published ports, in a map for each protocol:
//
//	map tcp4 { typeof tcp dport . numgen random mod 65536 : ip daddr . tcp dport }     { 8080 . 0 : 10.0.1.2 . 80, … }
//	chain tcp_pick3v4 { dnat ip to tcp dport . numgen random mod 3 map @tcp4 }
//
// The kernel would accept one map for all protocols. But nft(8) cannot list and reload a map with random numbers in
// its keys and ports of an unspecified protocol in its data.
type portPicks struct {
	v6, at bool                    // at: the key has the host address, too
	by     map[byte]*protocolPicks // by protocol number
	sticky sticky
}

type protocolPicks struct {
	picks
	backends nft.Set
}

var protocols = [...]swarmnet.Protocol{swarmnet.TCP, swarmnet.UDP, swarmnet.SCTP}

func newPortPicks(s sticky, at bool) portPicks {
	v6 := s.v6
	out := portPicks{v6, at, map[byte]*protocolPicks{}, s}
	for _, proto := range protocols {
		port := map[swarmnet.Protocol]nft.Type{swarmnet.TCP: nft.TypeTCPPort, swarmnet.UDP: nft.TypeUDPPort, swarmnet.SCTP: nft.TypeSCTPPort}[proto]
		key, name, prefix := []nft.Type{port, nft.TypeNumber}, proto.String()+suffix(v6), proto.String()+"_"
		if at {
			key, name, prefix = []nft.Type{port, typeAddr(v6), nft.TypeNumber}, name+"_at", "at_"+prefix
		}
		out.by[protoNumber(proto)] = &protocolPicks{
			backends: nft.Set{Name: name, Key: nft.Concat(key...), Data: nft.Concat(typeAddr(v6), port), Elems: map[string]string{}},
			picks: picks{v6: v6, prefix: prefix, when: []nft.Part{nft.L4Proto(protoNumber(proto))}, made: map[int]nft.Chain{}, dnat: func(n int) nft.Part {
				if at {
					return nft.DNATMap(v6, true, name, nft.FieldPort, nft.FieldDaddr(v6), nft.FieldRandom(uint32(n)))
				}
				return nft.DNATMap(v6, true, name, nft.FieldPort, nft.FieldRandom(uint32(n)))
			}},
		}
	}
	return out
}

// add adds a port's backends and returns the chain that selects one of them.
func (p portPicks) add(port ingress.Port, list []ingress.Backend) string {
	of := p.by[protoNumber(port.Protocol)]
	key := keyPort(port.Published)
	if p.at {
		key += keyAddr(port.HostIP)
	}
	if isSticky(port) { // the backend is for the rules of first
		of.backends.Elems[key+keySlot(0)] = keyAddr(list[0].Addr) + dataPort(list[0].Port)
		return p.sticky.add(port, list[0].Port)
	}
	for i, b := range list {
		of.backends.Elems[key+keySlot(i)] = keyAddr(b.Addr) + dataPort(b.Port)
	}
	return of.of(len(list))
}

// first returns rules that translate packets with the parts chosen to the first backend, if there is one.
func (p portPicks) first(chosen ...nft.Part) (out []nft.Rule) {
	for _, proto := range protocols {
		out = append(out, p.by[protoNumber(proto)].rule(1, chosen...))
	}
	return out
}

func (p portPicks) sets() (out []nft.Set) {
	for _, proto := range protocols {
		out = append(out, p.by[protoNumber(proto)].backends)
	}
	return out
}

func (p portPicks) chains() (out []nft.Chain) {
	for _, proto := range protocols {
		out = append(out, p.by[protoNumber(proto)].picks.chains()...)
	}
	return out
}
