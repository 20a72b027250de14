package kernel

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/model"
)

// pickChains creates the chains that select one of n backends, one for each n.
type pickChains struct {
	v6      bool
	prefix  string     // prefix of the chains' names
	match   []nft.Part // conditions on the packet
	byCount map[int]nft.Chain
	dnat    func(n int) nft.Part // translation to one of the first n backends
}

// chainFor returns the name of the chain that selects one of n backends, and creates the chain if it is new.
func (p *pickChains) chainFor(n int) string {
	name := p.prefix + "pick" + strconv.Itoa(n) + "v" + familySuffix(p.v6)
	if _, ok := p.byCount[n]; !ok {
		p.byCount[n] = nft.Chain{Name: name, Rules: []nft.Rule{p.rule(n)}}
	}
	return name
}

// rule returns a rule that translates the packets that also match extraMatch to one of the first n backends.
func (p *pickChains) rule(n int, extraMatch ...nft.Part) nft.Rule {
	return nft.R(nft.INet, slices.Concat([]nft.Part{nft.NFProto(p.v6)}, extraMatch, p.match, []nft.Part{p.dnat(n)})...)
}

func (p *pickChains) chains() []nft.Chain {
	return slices.SortedFunc(maps.Values(p.byCount), func(a, b nft.Chain) int { return strings.Compare(a.Name, b.Name) })
}

// portPicker has the backends of published ports, in a map for each protocol:
//
//	map tcp4 { typeof tcp dport . numgen random mod 65536 : ip daddr . tcp dport }     { 8080 . 0 : 10.0.1.2 . 80, … }
//	chain tcp_pick3v4 { dnat ip to tcp dport . numgen random mod 3 map @tcp4 }
//
// The kernel would accept one map for all protocols. But nft(8) cannot list and reload a map with random numbers in
// its keys and ports of an unspecified protocol in its data.
type portPicker struct {
	v6, byHostIP bool                     // byHostIP: the key has the host address, too
	byProtocol   map[byte]*protocolPicker // by protocol number
	sticky       stickyMaps
}

// protocolPicker has the map of backends and the chains of one protocol.
type protocolPicker struct {
	pickChains
	backends nft.Set
}

var protocols = [...]model.Protocol{model.TCP, model.UDP, model.SCTP}

// The values of byHostIP.
const keyedByPort, keyedByPortAndHostIP = false, true

// The values of the parameter port of nft.DNATMap: what the map translates to.
const toAddr, toAddrAndPort = false, true

func newPortPicker(s stickyMaps, byHostIP bool) portPicker {
	out := portPicker{v6: s.v6, byHostIP: byHostIP, byProtocol: map[byte]*protocolPicker{}, sticky: s}
	for _, proto := range protocols {
		out.byProtocol[protoNumber(proto)] = newProtocolPicker(proto, s.v6, byHostIP)
	}
	return out
}

func newProtocolPicker(proto model.Protocol, v6, byHostIP bool) *protocolPicker {
	portType := map[model.Protocol]nft.Type{
		model.TCP: nft.TypeTCPPort, model.UDP: nft.TypeUDPPort, model.SCTP: nft.TypeSCTPPort,
	}[proto]
	mapName, chainPrefix := proto.String()+familySuffix(v6), proto.String()+"_"
	key := []nft.Type{portType, nft.TypeNumber}
	if byHostIP {
		mapName, chainPrefix = mapName+"_at", "at_"+chainPrefix
		key = []nft.Type{portType, typeAddr(v6), nft.TypeNumber}
	}
	dnat := func(n int) nft.Part {
		if byHostIP {
			return nft.DNATMap(v6, toAddrAndPort, mapName, nft.FieldPort, nft.FieldDaddr(v6), nft.FieldRandom(uint32(n)))
		}
		return nft.DNATMap(v6, toAddrAndPort, mapName, nft.FieldPort, nft.FieldRandom(uint32(n)))
	}
	return &protocolPicker{
		backends: nft.Set{
			Name: mapName, Key: nft.Concat(key...), Data: nft.Concat(typeAddr(v6), portType), Elems: map[string]string{},
		},
		pickChains: pickChains{
			v6: v6, prefix: chainPrefix, match: []nft.Part{nft.L4Proto(protoNumber(proto))},
			byCount: map[int]nft.Chain{}, dnat: dnat,
		},
	}
}

// add adds a port's backends and returns the chain that selects one of them.
func (p portPicker) add(port ingress.Port, backends []ingress.Backend) string {
	picker := p.byProtocol[protoNumber(port.Protocol)]
	key := keyPort(port.Published)
	if p.byHostIP {
		key += keyAddr(port.HostIP)
	}
	if isSticky(port) { // the backend is for firstBackendRules
		picker.backends.Elems[key+keyIndex(0)] = keyAddr(backends[0].Addr) + dataPort(backends[0].Port)
		return p.sticky.add(port, backends[0].Port)
	}
	for i, b := range backends {
		picker.backends.Elems[key+keyIndex(i)] = keyAddr(b.Addr) + dataPort(b.Port)
	}
	return picker.chainFor(len(backends))
}

// firstBackendRules returns rules that translate the matching packets to the first backend, if there is one.
func (p portPicker) firstBackendRules(match ...nft.Part) (out []nft.Rule) {
	for _, proto := range protocols {
		out = append(out, p.byProtocol[protoNumber(proto)].rule(1, match...))
	}
	return out
}

func (p portPicker) sets() (out []nft.Set) {
	for _, proto := range protocols {
		out = append(out, p.byProtocol[protoNumber(proto)].backends)
	}
	return out
}

func (p portPicker) chains() (out []nft.Chain) {
	for _, proto := range protocols {
		out = append(out, p.byProtocol[protoNumber(proto)].pickChains.chains()...)
	}
	return out
}
