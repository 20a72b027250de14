package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// Home is a LAN of outbound-only workers behind a router that lets nothing in. All homes have the same subnet. They
// are named home1, home2, …, and a router has the underlay address of its first node.
//
//	br0 ── eth0 192.0.2.N │ router │ inside 192.168.1.1 ── home1-lan ── eth0 192.168.1.10 │ node
type Home struct {
	Nodes []string
	// RandomPorts gives each connection a random port, so other homes need a relay.
	RandomPorts bool
	// PPPoE limits packets to 1492 bytes in both directions. The router reports larger ones by ICMP.
	PPPoE bool `json:",omitempty"`
}

const pppoeMTU = 1492

// maxHomeNodes leaves room on the underlay for the routers' second addresses.
const maxHomeNodes = 100

var routerPrefix = netip.MustParsePrefix("192.168.1.1/24")

// ParseHome reads NODE[,NODE…][:random][:pppoe].
func ParseHome(text string) (Home, error) {
	invalid := fmt.Errorf("%q is not a home: expected nodes such as n4,n5, n4,n5:random or n4:pppoe", text)
	words := strings.Split(text, ":")
	h := Home{Nodes: strings.Split(words[0], ",")}
	for _, option := range words[1:] {
		switch option {
		case "random":
			h.RandomPorts = true
		case "pppoe":
			h.PPPoE = true
		default:
			return h, invalid
		}
	}
	for _, node := range h.Nodes {
		if i, err := nodeIndex(node); err != nil || i == outsideIndex {
			return h, invalid
		}
	}
	return h, nil
}

// outsideHomes returns the nodes that are in no home.
func (c Config) outsideHomes() (nodes []string) {
	for i := range c.Managers + c.Workers {
		if home, _ := homeOf(c.Homes, nodeName(i+1)); home == "" {
			nodes = append(nodes, nodeName(i+1))
		}
	}
	return nodes
}

// withHomes adds the workers that the homes name. Unless their number is set, the managers end before the first.
func (c Config) withHomes() (Config, error) {
	var all []int
	for _, h := range c.Homes {
		if _, err := ParseHome(strings.Join(h.Nodes, ",")); err != nil {
			return c, err
		}
		for _, node := range h.Nodes {
			i, _ := nodeIndex(node)
			if slices.Contains(all, i) || behindNAT(c.NAT, node) {
				return c, fmt.Errorf("%s cannot be behind two routers", node)
			}
			all = append(all, i)
		}
	}
	if all == nil {
		return c, nil
	}
	first := slices.Min(all)
	if c.Managers == 0 {
		c.Managers = max(1, min(3, first-1))
	}
	c.Workers = max(c.Workers, slices.Max(all)-c.Managers)
	switch {
	case c.IPv6:
		return c, errors.New("the lab's routers translate only IPv4: leave out --home or IPv6")
	case first <= c.Managers:
		return c, fmt.Errorf("%s is a manager, and only workers can be in a home", nodeName(first))
	case c.Managers+c.Workers > maxHomeNodes:
		return c, fmt.Errorf("a lab with homes can have %d nodes", maxHomeNodes)
	}
	return c, nil
}

func homeName(i int) string { return "home" + strconv.Itoa(i+1) }

// homeOf returns the name of a node's home and its address there, or "".
func homeOf(homes []Home, node string) (string, netip.Addr) {
	for i, h := range homes {
		if at := slices.Index(h.Nodes, node); at >= 0 {
			return homeName(i), netip.AddrFrom4([4]byte{192, 168, 1, byte(10 + at)})
		}
	}
	return "", netip.Addr{}
}

// HomeOf returns the name of a node's home and its address there, or "".
func (l *Lab) HomeOf(node string) (string, netip.Addr) { return homeOf(l.rec.Homes, node) }

// Homes returns the names of the homes. Cut and Heal also accept them.
func (l *Lab) Homes() (names []string) {
	for i := range l.rec.Homes {
		names = append(names, homeName(i))
	}
	return names
}

// Renumber gives a home's router another public address. It forgets all connections.
func (l *Lab) Renumber(home string) error {
	if !slices.Contains(l.Homes(), home) {
		return fmt.Errorf("this lab has no home %q: `swarmnet lab status` shows them", home)
	}
	return l.supervisor("renumber", home)
}

// switchOf returns the bridge to which a node is connected.
func (s *supervisor) switchOf(node string) string {
	if home, _ := homeOf(s.Homes, node); home != "" {
		return home + "-lan"
	}
	return bridge
}

type router struct {
	links
	public, spare netip.Prefix
	pppoe         bool
}

// limitPackets sets the MTU of PPPoE on the routes, because a veth would drop larger packets silently.
func (r *router) limitPackets() error {
	if !r.pppoe {
		return nil
	}
	return errors.Join(
		r.addRoute(underlayDevice, nl.Route{Dst: r.public.Masked(), Src: r.public.Addr(), MTU: pppoeMTU}),
		r.addRoute(insideDevice, nl.Route{Dst: routerPrefix.Masked(), Src: routerPrefix.Addr(), MTU: pppoeMTU}),
	)
}

// createHome creates a LAN and its router, which exist until the lab ends.
func (s *supervisor) createHome(name string, h Home) error {
	ns, err := netns.New()
	if err != nil {
		return err
	}
	defer ns.Close()
	first, _ := nodeIndex(h.Nodes[0])
	r := &router{
		public: netip.PrefixFrom(Addr(h.Nodes[0]), 24), spare: netip.PrefixFrom(Addr(nodeName(maxNodes-first)), 24),
		pppoe: h.PPPoE,
	}
	if r.c, err = nl.Open(ns.Path()); err != nil {
		return err
	}
	s.routers[name] = r
	l, lan, port := s.links, s.switchOf(h.Nodes[0]), name+"-in"
	return errors.Join(
		l.createBridge(lan), l.up(lan),
		l.createVeth(name, underlayDevice, model.MAC{}, ns), l.up(name), l.setMaster(name, bridge),
		l.createVeth(port, insideDevice, model.MAC{}, ns), l.up(port), l.setMaster(port, lan),
		r.up(underlayDevice), r.addAddr(underlayDevice, r.public),
		r.up(insideDevice), r.addAddr(insideDevice, routerPrefix),
		r.c.Sysctl("net/ipv4/ip_forward", "1"), r.limitPackets(),
		nft.With(ns.Path(), &nft.Clocks{}, func(c *nft.Conn) error {
			_, err := c.Ensure(context.Background(), &nft.Memo{}, h.rules())
			return err
		}),
	)
}

func (h Home) rules() nft.Table {
	in := nft.Chain{Name: "in", Base: &nft.Base{Type: "filter", Hook: unix.NF_INET_LOCAL_IN}}
	in.Rules = []nft.Rule{nft.R(nft.INet, nft.IIFNot(insideDevice), nft.Drop())}
	out := nft.Chain{Name: "out", Base: &nft.Base{Type: "nat", Hook: unix.NF_INET_POST_ROUTING}}
	if h.RandomPorts {
		out.Rules = []nft.Rule{nft.R(nft.INet, nft.L4Proto(unix.IPPROTO_UDP), nft.MasqueradeToRandom(1024, 50000))}
	}
	out.Rules = append(out.Rules, nft.R(nft.INet, nft.Masquerade()))
	return nft.Table{Family: nft.INet, Name: "router", Chains: []nft.Chain{in, out}}
}

func (s *supervisor) doAtHome(q request, r *router) error {
	switch q.Op {
	case "cut":
		return s.links.setMaster(q.Node, "")
	case "heal":
		return s.links.setMaster(q.Node, s.portOf(q.Node))
	case "slow":
		return s.slow(q.Node, q.Line)
	case "narrow":
		return s.links.setMTU(q.Node, q.MTU)
	case "renumber":
		r.public, r.spare = r.spare, r.public
		err := r.on(underlayDevice, func(l nl.Link) error {
			return errors.Join(r.c.DelAddr(l.Index, r.spare), r.c.AddAddr(l.Index, r.public))
		})
		return errors.Join(err, r.limitPackets())
	}
	return fmt.Errorf("%s is a router: it can be cut, healed, narrowed, slowed and renumbered", q.Node)
}
