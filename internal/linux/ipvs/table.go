package ipvs

import (
	"cmp"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

// Key identifies a service by the packets that it balances: an address, port and protocol, or a firewall mark of one
// address family.
type Key struct {
	Proto uint8 // protocol number of the IP header; 0 with a mark
	Addr  netip.AddrPort
	Mark  uint32 // 0: the service has an address
	V6    bool
}

// At returns the key of a service at an address.
func At(proto uint8, addr netip.AddrPort) Key {
	return Key{Proto: proto, Addr: addr, V6: addr.Addr().Is6()}
}

// Marked returns the key of the service for packets with a mark.
func Marked(mark uint32, v6 bool) Key { return Key{Mark: mark, V6: v6} }

// String returns for example "tcp 169.254.77.2:8080" or "fwmark 0x77000002".
func (k Key) String() string {
	if k.Mark == 0 {
		return protoName(k.Proto) + " " + k.Addr.String()
	}
	if k.V6 {
		return fmt.Sprintf("fwmark %#x ipv6", k.Mark)
	}
	return fmt.Sprintf("fwmark %#x", k.Mark)
}

func (k Key) compare(o Key) int {
	return cmp.Or(cmp.Compare(k.Proto, o.Proto), k.Addr.Compare(o.Addr), cmp.Compare(k.Mark, o.Mark),
		cmp.Compare(addressFamily(k.V6), addressFamily(o.V6)))
}

func addressFamily(v6 bool) int {
	if v6 {
		return unix.AF_INET6
	}
	return unix.AF_INET
}

func protoName(p uint8) string {
	switch p {
	case unix.IPPROTO_TCP:
		return "tcp"
	case unix.IPPROTO_UDP:
		return "udp"
	case unix.IPPROTO_SCTP:
		return "sctp"
	}
	return fmt.Sprint(p)
}

// Service is a service with its destinations.
type Service struct {
	Scheduler Scheduler
	Flags     uint32
	Dests     map[netip.AddrPort]Dest // port 0 keeps the port of the packet
}

// NewService returns a service without destinations.
func NewService(s Scheduler) Service {
	return Service{Scheduler: s, Flags: s.flags(), Dests: map[netip.AddrPort]Dest{}}
}

// Dest is a destination.
type Dest struct {
	// Weight is the share of new connections. With 0 there are no new connections, and established ones continue.
	Weight int
	// Method is the forwarding method. 0 is masquerading, the only one that we use.
	Method uint32
	// Upper and Lower are thresholds for the number of connections. Above Upper, the destination gets no new ones
	// until the number is below Lower. 0 means no limit, and we use no others.
	Upper, Lower uint32
	// Conns is the current number of connections. It is only read.
	Conns int
}

// equalSettings reports whether two destinations are equal except for their connections.
func (d Dest) equalSettings(o Dest) bool {
	d.Conns = o.Conns
	return d == o
}

// Table has all of our services in a namespace.
type Table map[Key]Service

// Retired returns the table for a balancer that is no longer used: the destinations that still have connections, with
// weight 0.
func Retired(have Table) Table {
	out := Table{}
	for k, s := range have {
		left := Service{Scheduler: s.Scheduler, Flags: s.Flags, Dests: map[netip.AddrPort]Dest{}}
		for a, d := range s.Dests {
			if d.Conns > 0 {
				left.Dests[a] = Dest{Method: d.Method}
			}
		}
		if len(left.Dests) > 0 {
			out[k] = left
		}
	}
	return out
}
