package kernel

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

var ips = []netip.Addr{netip.MustParseAddr("192.0.2.100"), netip.MustParseAddr("2001:db8::100")}

type node struct {
	Host
	ns   *kerneltest.NS
	link floating.Link
	t    *testing.T
}

// threeNodes returns hosts on one LAN.
func threeNodes(t *testing.T) (a, b, c node) {
	var nodes [3]node
	var ends []kerneltest.End
	for i, n := range []string{"1", "2", "3"} {
		ns := kerneltest.NewNamespace(t)
		nodes[i] = node{Host: Host{NS: ns.Path, Clocks: &nft.Clocks{}}, ns: ns, t: t}
		addrs := []string{"192.0.2." + n + "/24", "2001:db8::" + n + "/64"}
		ends = append(ends, kerneltest.End{NS: ns, Name: "eth0", Addrs: addrs})
	}
	kerneltest.Switch(t, 1500, ends...)
	for i := range nodes {
		n := &nodes[i]
		testwait.Until(t, "a link", func() bool {
			n.link, _ = n.view().LinkFor(model.FloatingSpec{IPs: ips})
			return n.link.Index != 0
		})
	}
	return nodes[0], nodes[1], nodes[2]
}

func (n node) view() View {
	v, err := n.Read()
	if err != nil {
		n.t.Fatal(err)
	}
	return v
}

// apply applies a state twice, and returns the changes of the first pass.
func (n node) apply(w floating.Want) (changes string) {
	n.t.Helper()
	w.IPs, w.Link = ips, n.link.Index
	for pass := range 2 {
		ctx, p := plan.Follow(n.t.Context())
		refused, err := n.Apply(ctx, Desired{Wants: []floating.Want{w}, Renew: ips})
		if err != nil || len(refused) > 0 {
			n.t.Fatal(refused, err)
		}
		if pass == 0 {
			changes = strings.Join(p.Lines(), "\n")
		} else if len(p.Lines()) > 0 {
			n.t.Errorf("a second pass changes %q", p.Lines())
		}
	}
	return changes
}

// hears waits until the hosts that answer for both addresses are some nodes.
func (n node) hears(want ...node) {
	n.t.Helper()
	testwait.Until(n.t, "answer from the right hosts", func() bool {
		macs, err := n.Who(n.t.Context(), n.view(), n.link, floating.Probe, ips)
		lacks := func(o node) bool { return !slices.Contains(macs[ips[0]], o.link.MAC) }
		return err == nil && len(macs[ips[0]]) == len(want) && len(macs[ips[1]]) == len(want) &&
			!slices.ContainsFunc(want, lacks)
	})
}

func (n node) lan() *LAN {
	l := n.LAN()
	n.t.Cleanup(l.Close)
	if err := l.Listen(map[int][]netip.Addr{n.link.Index: ips}); err != nil {
		n.t.Fatal(err)
	}
	return l
}

func TestKernelAddressIsNotTheHostsOwn(t *testing.T) {
	a, _, _ := threeNodes(t)
	read := func() (addrs []netip.Prefix, routes []nl.Route) {
		a.ns.With(func(c *nl.Conn) (err error) {
			addrs, _ = c.Addrs(0)
			routes, err = c.AllRoutes()
			return err
		})
		return addrs, slices.DeleteFunc(routes, func(r nl.Route) bool { return r.Dst.Addr().IsLinkLocalUnicast() })
	}
	addrs, routes := read()
	if changes := a.apply(floating.Want{Hold: true}); !strings.Contains(changes, "+ addr 192.0.2.100/32 dev eth0") {
		t.Errorf("the changes are\n%s", changes)
	}
	if now, routesNow := read(); !slices.Equal(now, addrs) || !slices.Equal(routesNow, routes) {
		t.Errorf("the host has %v and %v, and had %v and %v", now, routesNow, addrs, routes)
	}
	for _, ip := range ips {
		a.ns.Do(func() error {
			c, err := net.Dial("udp", netip.AddrPortFrom(ip.Next(), 9).String())
			if err == nil && c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap() == ip {
				t.Errorf("the host sends from %s", ip)
			}
			return errors.Join(err, c.Close())
		})
	}
	ctx, p := plan.Dry(t.Context())
	if err := a.Remove(ctx); err != nil || len(p.Lines()) != 4 || !a.view().Floats(ips[1]) {
		t.Errorf("a dry removal: %q, %v", p.Lines(), err)
	}
	if err := a.Remove(t.Context()); err != nil || a.view().Has(a.link.Index, ips) {
		t.Errorf("it stays: %v", err)
	}
}

func TestKernelFramesAndDismissal(t *testing.T) {
	a, b, c := threeNodes(t)
	a.apply(floating.Want{Hold: true})
	b.apply(floating.Want{Hold: true})
	c.hears(a, b)
	from, to := a.lan(), b.lan()
	for _, f := range []floating.Frame{
		{Kind: floating.Heartbeat, Term: 1 << 40, Offering: true, Witnessed: true}, {Kind: floating.Ask, Rank: 999},
		{Kind: floating.Witness, Connected: true, To: b.link.MAC}, {Kind: floating.Announce},
		{Kind: floating.Ask, Bare: true, Probing: true}, {Kind: floating.Witness, Bare: true, To: b.link.MAC},
		{Kind: floating.Dismiss, To: b.link.MAC},
	} {
		if f.Kind == floating.Dismiss {
			c.hears(a, b) // no other frame mutes a kernel
		}
		for _, f.IP = range ips {
			f.From = a.link.MAC
			want := Heard{f, b.link.Index}
			want.To = model.MAC{}
			if f.Kind == floating.Announce {
				want.Kind = floating.Answer
			}
			from.Send(a.link, []floating.Frame{f})
			testwait.Until(t, "frame", func() bool { return len(to.Frames) > 0 && <-to.Frames == want })
		}
	}
	c.hears(a)
	b.apply(floating.Want{Hold: true})
	c.hears(a, b)
}

// The last node of a chain resets a connection that none knows. Its rules can be saved and loaded.
func TestKernelChainEndsInAReset(t *testing.T) {
	a, b, client := threeNodes(t)
	a.apply(floating.Want{Hold: true})
	var conns []net.Conn
	a.ns.Do(func() error {
		l, err := net.Listen("tcp", ":80")
		t.Cleanup(func() { l.Close() })
		return err
	})
	client.hears(a)
	for _, ip := range ips {
		client.ns.Do(func() error {
			c, err := net.Dial("tcp", netip.AddrPortFrom(ip, 80).String())
			conns = append(conns, c)
			return err
		})
	}
	b.apply(floating.Want{Hold: true, Former: a.link.Own})
	a.apply(floating.Want{From: []model.MAC{b.link.MAC}})
	lan := b.lan()
	for i, c := range conns {
		defer c.Close()
		lan.Send(b.link, []floating.Frame{{Kind: floating.Announce, IP: ips[i], From: b.link.MAC}})
		_, err := c.Write([]byte("hello"))
		if err = errors.Join(err, c.SetDeadline(time.Now().Add(testwait.Limit))); err == nil {
			_, err = c.Read(make([]byte, 1))
		}
		if !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("%s: %v", ips[i], err)
		}
	}
}

func TestKernelSavedTables(t *testing.T) {
	a, b, c := threeNodes(t)
	a.apply(floating.Want{Hold: true, Former: b.link.Own})
	b.apply(floating.Want{Former: c.link.Own, From: []model.MAC{a.link.MAC}})
	c.apply(floating.Want{From: []model.MAC{a.link.MAC, b.link.MAC}})
	for _, n := range []node{a, b, c} {
		n.ns.Saved(t)
	}
}

func TestKernelFlowsToAnotherHolderAreDeleted(t *testing.T) {
	a, b, _ := threeNodes(t)
	a.apply(floating.Want{From: []model.MAC{b.link.MAC}})
	b.apply(floating.Want{Hold: true})
	count := func() (n int) {
		a.ns.With(func(c *nl.Conn) error {
			_, err := c.DeleteFlows(func(f nl.Flow) bool {
				if slices.Contains(ips, f.Dst.Addr()) {
					n++
				}
				return false
			})
			return err
		})
		return n
	}
	a.ns.Say(ips[0])
	a.ns.Say(ips[1])
	if count() == 0 {
		t.Fatal("there are no entries")
	}
	a.apply(floating.Want{Hold: true, Former: b.link.Own})
	if count() > 0 {
		t.Errorf("%d entries stay", count())
	}
}

func TestLinkFor(t *testing.T) {
	addr := func(index int, p string) nl.Addr { return nl.Addr{Index: index, Prefix: netip.MustParsePrefix(p)} }
	v := View{
		links: []nl.Link{
			{Index: 1, Name: "wg0", Running: true}, {Index: 2, Name: "eth0", MAC: model.MAC{2}, Running: true},
			{Index: 3, Name: "eth1", MAC: model.MAC{4}},
		},
		own: []nl.Addr{addr(1, "10.1.0.1/24"), addr(2, "192.0.2.1/24"), addr(3, "10.3.0.1/24")},
	}
	for _, c := range []struct{ ips, name, want string }{
		{"192.0.2.100", "", "eth0"},
		{"203.0.113.1", "eth0", "eth0"},
		{"203.0.113.1", "", "it has no link in the subnet of 203.0.113.1"},
		{"192.0.2.100", "eth7", "it has no interface eth7"},
		{"192.0.2.100 2001:db8::100", "", "its link eth0 is not in the subnet of 2001:db8::100"},
		{"192.0.2.1", "", "192.0.2.1 is its own address"},
		{"192.0.2.255", "", "192.0.2.255 is no host's address in 192.0.2.0/24"},
		{"10.1.0.9", "", "its link wg0 is no Ethernet"},
		{"10.3.0.9", "", "its link eth1 is down"},
	} {
		spec := model.FloatingSpec{Interface: c.name}
		for ip := range strings.FieldsSeq(c.ips) {
			spec.IPs = append(spec.IPs, netip.MustParseAddr(ip))
		}
		if link, whyNot := v.LinkFor(spec); link.Name+whyNot != c.want {
			t.Errorf("%s on %q: got %q, want %q", c.ips, c.name, link.Name+whyNot, c.want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, ip := range ips {
		for kind := range floating.Dismiss + 1 {
			b, _ := encode(floating.Frame{Kind: kind, IP: ip, Bare: kind == floating.Witness}, floating.Link{})
			f.Add(b)
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if frame, ok := decode(b); ok && !frame.IP.IsValid() {
			t.Errorf("%+v", frame)
		}
	})
}
