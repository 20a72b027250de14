package kernel

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// way is a task that reaches a server through a fabric. Both answer on the ports 80 and 81.
type way struct {
	t                    *testing.T
	task, fabric, server *kerneltest.NS
	guard                *Guard
}

func newWay(t *testing.T) *way {
	kerneltest.Require(t, kerneltest.NFTables, kerneltest.IPv6)
	w := &way{t: t, fabric: kerneltest.NewNamespace(t)}
	w.task, w.server = w.attach("br-4097", "10.0.1.", "fd00:1::"), w.attach("uplink", "192.0.2.", "2001:db8::")
	w.fabric.With(func(c *nl.Conn) error {
		return errors.Join(c.Sysctl("net/ipv4/ip_forward", "1"), c.Sysctl("net/ipv6/conf/all/forwarding", "1"))
	})
	w.guard = NewGuard(w.fabric.Path, t.TempDir(), &nft.Clocks{})
	return w
}

func (w *way) attach(link, net4, net6 string) *kerneltest.NS {
	ns := kerneltest.NewNamespace(w.t)
	gateway := kerneltest.End{NS: w.fabric, Name: link, Addrs: []string{net4 + "1/24", net6 + "1/64", "fe80::1/64"}}
	kerneltest.Veth(w.t, 1500, gateway,
		kerneltest.End{NS: ns, Name: "eth0", Addrs: []string{net4 + "2/24", net6 + "2/64"}})
	for dst, via := range map[string]string{"0.0.0.0/0": net4 + "1", "::/0": net6 + "1"} {
		r := nl.Route{Dst: netip.MustParsePrefix(dst), Via: netip.MustParseAddr(via), Index: ns.Link("eth0").Index}
		ns.With(func(c *nl.Conn) error { return c.ReplaceRoute(r) })
	}
	for _, port := range []string{":80", ":81"} {
		var l net.Listener
		ns.Do(func() (err error) { l, err = net.Listen("tcp", port); return err })
		w.t.Cleanup(func() { l.Close() })
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				go func() { _, _ = io.Copy(c, c); c.Close() }()
			}
		}()
	}
	return ns
}

func (w *way) sandbox(allowTo ...string) overlay.Sandbox {
	eth0 := overlay.Interface{VNI: 4097, MAC: w.task.Link("eth0").MAC}
	return overlay.Sandbox{Name: "task", AllowTo: allowTo, Interfaces: []overlay.Interface{eth0}}
}

func (w *way) is(what string, err, want error) {
	w.t.Helper()
	if !errors.Is(err, want) {
		w.t.Fatalf("%s: %v, want %v", what, err, want)
	}
}

func (w *way) restrict(allowTo ...string) {
	w.t.Helper()
	w.is("restrict", w.guard.Restrict(w.t.Context(), w.sandbox(allowTo...)), nil)
}

func (w *way) dial(from *kerneltest.NS, to string, want error) (c net.Conn) {
	w.t.Helper()
	err := netns.Do(from.Path, func() (err error) { c, err = net.DialTimeout("tcp", to, testwait.Limit); return err })
	if err == nil {
		w.t.Cleanup(func() { c.Close() })
	}
	w.is(to, err, want)
	return c
}

func echo(c net.Conn) error {
	_, err := c.Write([]byte{0})
	if err = errors.Join(err, c.SetDeadline(time.Now().Add(testwait.Limit))); err == nil {
		_, err = c.Read([]byte{0})
	}
	return err
}

func TestKernelShrinkingListEndsConnections(t *testing.T) {
	w := newWay(t)
	w.restrict("0.0.0.0/0", "2001:db8::/33")
	kept, ended := []net.Conn{w.dial(w.server, "10.0.1.2:80", nil)}, []net.Conn{}
	for _, server := range []string{"192.0.2.2", "[2001:db8::2]"} {
		kept, ended = append(kept, w.dial(w.task, server+":80", nil)), append(ended, w.dial(w.task, server+":81", nil))
	}
	list := []string{"192.0.2.0/25:80", "192.0.2.128/25", "[2001:db8::2]:80"}
	for i := len(list); i < model.MaxDestinations; i++ { // with as many sets as possible
		list = append(list, fmt.Sprintf("8000::/%d:%d", 1+i%128, i))
	}
	w.restrict(list...)
	for _, c := range kept {
		w.is("allowed connection", echo(c), nil)
	}
	for _, c := range ended {
		w.is("other connection", echo(c), syscall.ECONNRESET)
		w.dial(w.task, c.RemoteAddr().String(), syscall.ECONNREFUSED)
	}
}

func TestKernelRestrictionLastsAsLongAsTheInterface(t *testing.T) {
	w, ctx := newWay(t), t.Context()
	refused := func() error { w.dial(w.task, "192.0.2.2:80", syscall.ECONNREFUSED); return nil }
	s := w.sandbox(model.NoDestination)
	w.is("new sandbox", errors.Join(w.guard.Restrict(ctx, s), refused(), w.guard.Wired(ctx, s)), nil)

	for range 2 { // the second time, the daemon is new and knows no task
		err := nft.With(w.fabric.Path, &nft.Clocks{}, func(c *nft.Conn) error { return c.Remove(nft.INet, egressTableName) })
		dry, diff := plan.Dry(ctx)
		w.is("diff", errors.Join(err, w.guard.Check(dry)), nil)
		if len(diff.Lines()) == 0 {
			t.Error("diff does not show the missing table")
		}
		w.dial(w.task, "192.0.2.2:80", nil)
		w.is("repair", errors.Join(w.guard.Check(ctx), refused()), nil)
		w.guard = NewGuard(w.fabric.Path, w.guard.dir, &nft.Clocks{})
	}

	s.Interfaces = nil
	w.is("interface that goes", errors.Join(w.guard.Restrict(ctx, s), refused(), w.guard.Wired(ctx, s)), nil)
	w.dial(w.task, "192.0.2.2:80", nil)

	s.Interfaces = []overlay.Interface{{Parent: "eth0"}}
	if w.guard.Restrict(ctx, s) == nil {
		t.Error("a restricted sandbox gets a macvlan interface")
	}

	w.is("release", w.guard.Release(ctx, s.Name), nil)
	w.is("read", nft.With(w.fabric.Path, &nft.Clocks{}, func(c *nft.Conn) error {
		table, err := c.Observe(nft.INet, egressTableName)
		if left := NewGuard(w.fabric.Path, w.guard.dir, nil).Sandboxes(); table != nil || len(left) > 0 {
			t.Errorf("left: %v, %v", table, left)
		}
		return err
	}), nil)
}
