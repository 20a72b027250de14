package kernel

import (
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
)

// A port that is published on one address of the host has another number in the fabric, called its alias. The fabric
// does not see the address to which the client connected, so without aliases, one number on different addresses could
// not lead to different tasks. The alias is a hash of protocol, port and address. So it does not change while other
// ports are added or removed.
//
// A private port is published on each address that the host has in a subnet, Port.Private. It arrives here as one Port
// for each address (see expandPrivatePorts). These share one alias, and the fabric sees only one of them.
const (
	firstAlias = 20000
	aliasCount = 40000
)

// protoPort is a protocol and a port number. It identifies a published port between the host and the fabric.
type protoPort struct {
	proto model.Protocol
	port  uint16
}

// assignAliases returns the ports as the fabric sees them, with Published replaced by the alias if there is one. It
// also returns the aliases by the ports' original keys.
func assignAliases(ports []ingress.Port) ([]ingress.Port, map[ingress.PortKey]uint16) {
	if !slices.ContainsFunc(ports, func(p ingress.Port) bool { return p.HostIP.IsValid() }) {
		return ports, nil
	}
	taken := map[protoPort]bool{}
	for _, p := range ports {
		if !p.HostIP.IsValid() {
			taken[protoPort{p.Protocol, p.Published}] = true
		}
	}
	out, aliasByPort := make([]ingress.Port, 0, len(ports)), map[ingress.PortKey]uint16{}
	type privatePort struct {
		protoPort
		addrs netip.Prefix
	}
	aliasByPrivatePort := map[privatePort]uint16{}
	for _, p := range ports {
		if !p.HostIP.IsValid() {
			out = append(out, p)
			continue
		}
		key, private := p.Key(), privatePort{protoPort{p.Protocol, p.Published}, p.Private}
		// A further address of a private port only takes the alias of the first. Other ports are never in this map.
		if alias, isShared := aliasByPrivatePort[private]; isShared {
			aliasByPort[key] = alias
			continue
		}
		if p.IsPrivate() {
			p.HostIP = p.Private.Addr() // so the alias stays while the host's addresses change
		}
		alias, found := findFreeAlias(p.Key(), taken)
		if !found { // the port stays closed, because sharing another port's alias would mix up their tasks
			continue
		}
		if p.IsPrivate() {
			aliasByPrivatePort[private] = alias
		}
		taken[protoPort{p.Protocol, alias}] = true
		aliasByPort[key], p.Published = alias, alias
		out = append(out, p)
	}
	return out, aliasByPort
}

// findFreeAlias returns the first alias that is not taken, starting at the preferred one.
func findFreeAlias(k ingress.PortKey, taken map[protoPort]bool) (uint16, bool) {
	n := preferredAlias(k)
	for range aliasCount {
		if !taken[protoPort{k.Protocol, n}] {
			return n, true
		}
		n = firstAlias + (n-firstAlias+1)%aliasCount
	}
	return 0, false
}

func preferredAlias(k ingress.PortKey) uint16 {
	sum := sha256.Sum256([]byte(k.String()))
	return firstAlias + uint16(binary.BigEndian.Uint32(sum[:])%aliasCount)
}
