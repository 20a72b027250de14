package kernel

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/affinity"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/model"
)

// stickyMaps has the maps and chains of the ports with affinity, of one family. All ports of a service share a map,
// which is named after a hash of the service's id:
//
//	map clients4_1f0c… { typeof numgen random mod 65536 : ip daddr }     { 0 : 10.0.1.3, 1 : 10.0.1.2, … }
//	chain clients4_1f0c…_tcp80 { dnat ip to jhash ip saddr mod 4096 seed 0x53776d00 map @clients4_1f0c…:80 }
//
// Virtual addresses need neither: their client is the sandbox, so its task is known beforehand.
type stickyMaps struct {
	v6     bool
	sets   map[string]nft.Set
	chains map[string]nft.Chain
}

func newSticky(v6 bool) stickyMaps {
	return stickyMaps{v6, map[string]nft.Set{}, map[string]nft.Chain{}}
}

// add adds a port whose backends listen on target, and returns its chain.
func (s stickyMaps) add(port ingress.Port, target uint16) string {
	sum := sha256.Sum256([]byte(port.Service))
	set := fmt.Sprintf("clients%s_%x", familySuffix(s.v6), sum[:8])
	if _, made := s.sets[set]; !made {
		elems := make(map[string]string, affinity.Buckets)
		for i, a := range port.Buckets(s.v6) {
			elems[keyIndex(i)] = keyAddr(a)
		}
		s.sets[set] = nft.Set{Name: set, Key: nft.TypeNumber, Data: typeAddr(s.v6), Elems: elems}
	}
	name := fmt.Sprintf("%s_%s%d", set, port.Protocol, target)
	hash := nft.SaddrHash{V6: s.v6, N: affinity.Buckets, Seed: affinity.HashSeed}
	s.chains[name] = nft.Chain{Name: name, Rules: []nft.Rule{
		nft.R(nft.INet, nft.NFProto(s.v6), nft.L4Proto(protoNumber(port.Protocol)), hash.DNAT(set, target)),
	}}
	return name
}

// addTo adds the maps to a table, and returns the chains.
func (s stickyMaps) addTo(t *nft.Table) (chains []nft.Chain) {
	for _, name := range slices.Sorted(maps.Keys(s.sets)) {
		t.Sets = append(t.Sets, s.sets[name])
	}
	for _, name := range slices.Sorted(maps.Keys(s.chains)) {
		chains = append(chains, s.chains[name])
	}
	return chains
}

// isSticky reports whether a port is balanced by a hash of the client's address.
func isSticky(p ingress.Port) bool { return p.Affinity && hasJHash() }

// splitSticky returns the ports without affinity, and the others by their service.
func splitSticky(ports []ingress.Port) (plain []ingress.Port, byService map[model.ServiceID][]ingress.Port) {
	if !slices.ContainsFunc(ports, isSticky) {
		return ports, nil
	}
	byService = map[model.ServiceID][]ingress.Port{}
	for _, p := range ports {
		if isSticky(p) {
			byService[p.Service] = append(byService[p.Service], p)
		} else {
			plain = append(plain, p)
		}
	}
	return plain, byService
}

// changedStickyPorts returns the ports in a of each service whose ports differ in b. It returns all ports of such a
// service, because they share a map.
func changedStickyPorts(a, b map[model.ServiceID][]ingress.Port) (out []ingress.Port) {
	for id, ports := range a {
		if !slices.EqualFunc(ports, b[id], ingress.Port.Equal) {
			out = append(out, ports...)
		}
	}
	return out
}

// hasJHash reports whether the kernel's nftables has the jhash expression. If not, ports with affinity are balanced
// like others, because one refused rule would stop the updates of all ports. The service's status names such a node.
var hasJHash = sync.OnceValue(func() bool { return !errors.Is(nft.Try(nft.HashProbe()), unix.ENOENT) })
