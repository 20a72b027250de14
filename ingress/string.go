package ingress

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

// String formats the mesh in the syntax of `ip` and `nft list`: the routes to the tasks, and the backends of the
// ports.
func (m Mesh) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "mesh node %d vni %s\n", m.Node, m.VNI)
	for _, p := range m.Peers {
		fmt.Fprintf(&b, "peer %d lladdr %s", p.Node, p.MAC)
		for _, a := range p.Addrs {
			b.WriteString(" addr " + a.String())
		}
		b.WriteByte('\n')
	}
	for _, t := range m.Tasks {
		fmt.Fprintf(&b, "route %s", t.Addr)
		if t.Node == m.Node {
			b.WriteString(" local")
		} else {
			fmt.Fprintf(&b, " via %d", t.Node)
		}
		if t.Lost {
			b.WriteString(" lost")
		}
		b.WriteByte('\n')
	}
	for _, p := range m.Ports {
		b.WriteString(p.String() + "\n")
	}
	for _, p := range m.Retired {
		b.WriteString("retired " + p.Key().String() + leftOver(places(p.Draining), nil) + "\n")
	}
	return b.String()
}

// String returns one line, such as `tcp dport 8080 dnat to { 10.0.1.2:80, 10.0.1.3:80 }`.
func (p Port) String() string {
	out := p.Protocol.String() + " dport " + strconv.Itoa(int(p.Published)) + target(places(p.Backends))
	if p.IsPrivate() {
		out = "private daddr " + p.Private.String() + " " + out
	} else if at := p.Key().BindAddr(); at.IsValid() {
		out = "daddr " + at.String() + " " + out
	}
	if p.Mode != 0 {
		out += " " + p.Mode.String()
	}
	if near := slices.Concat(p.Near(false), p.Near(true)); len(near) < len(p.Backends) {
		out += " near { " + strings.Join(places(near), ", ") + " }"
	}
	return out + choice(p.Affinity, p.LeastConnections) + leftOver(places(p.Draining), places(p.Lost))
}

func places(list []Backend) []string {
	return ordered.Map(list, func(b Backend) string { return netip.AddrPortFrom(b.Addr, b.Port).String() })
}

func choice(affinity, leastConnections bool) string {
	switch {
	case affinity:
		return " affinity"
	case leastConnections:
		return " least-connections"
	}
	return ""
}

// leftOver formats the backends that may still have old connections.
func leftOver(draining, lost []string) (out string) {
	if len(draining) > 0 {
		out += " draining { " + strings.Join(draining, ", ") + " }"
	}
	if len(lost) > 0 {
		out += " lost { " + strings.Join(lost, ", ") + " }"
	}
	return out
}

// String returns a line for each virtual address, such as `daddr 10.0.1.9 dnat to { 10.0.1.2, 10.0.1.3 }`.
func (v VIPs) String() string {
	var b strings.Builder
	for _, vip := range v {
		b.WriteString("daddr " + vip.Addr.String() + target(texts(vip.Backends)))
		if serving := vip.Serving(); len(serving) < len(vip.Backends) {
			b.WriteString(" serving { " + strings.Join(texts(serving), ", ") + " }")
		}
		b.WriteString(choice(vip.Affinity, vip.LeastConnections) + leftOver(texts(vip.Draining), texts(vip.Lost)) + "\n")
	}
	return b.String()
}

func texts(addrs []netip.Addr) []string { return ordered.Map(addrs, netip.Addr.String) }

func target(list []string) string {
	if len(list) == 0 {
		return " reject"
	}
	return " dnat to { " + strings.Join(list, ", ") + " }"
}
