package kernel

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

func prefixes(texts ...string) (out []netip.Prefix) {
	for _, text := range texts {
		out = append(out, netip.MustParsePrefix(text))
	}
	return out
}

func mustApply(t *testing.T, ns *kerneltest.NS, f *policy.Filter) {
	t.Helper()
	if err := Apply(t.Context(), &nft.Clocks{}, ns.Path, f); err != nil {
		t.Fatal(err)
	}
}

// connect returns both ends of a new connection.
func connect(t *testing.T, from, to *kerneltest.NS, addr string) (client, server net.Conn) {
	t.Helper()
	var l net.Listener
	to.Do(func() (err error) { l, err = net.Listen("tcp4", addr); return err })
	defer l.Close()
	from.Do(func() (err error) { client, err = net.DialTimeout("tcp4", addr, testwait.Limit); return err })
	to.Do(func() (err error) { server, err = l.Accept(); return err })
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

// send writes an octet to one connection, and reads from another.
func send(w, r net.Conn) error {
	b := []byte{0}
	if _, err := w.Write(b); err != nil {
		return err
	}
	if err := r.SetDeadline(time.Now().Add(testwait.Limit)); err != nil {
		return err
	}
	_, err := r.Read(b)
	return err
}

// A policy ends the open connections of clients that it does not allow, and no others.
func TestKernelOpenConnections(t *testing.T) {
	task, other := kerneltest.NewNamespace(t), kerneltest.NewNamespace(t)
	kerneltest.Veth(t, 1500, kerneltest.End{NS: task, Name: "eth0", Addrs: []string{"10.0.1.2/24"}},
		kerneltest.End{NS: other, Name: "eth0", Addrs: []string{"10.0.1.3/24"}})
	works := func(what string, first, second net.Conn) {
		t.Helper()
		if err := errors.Join(send(first, second), send(second, first)); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	isReset := func(what string, c net.Conn) {
		t.Helper()
		if err := send(c, c); !errors.Is(err, syscall.ECONNRESET) {
			t.Fatalf("%s: %v, want a reset", what, err)
		}
	}
	own, remote := connect(t, task, other, "10.0.1.3:80")
	older, _ := connect(t, other, task, "10.0.1.2:80")
	mustApply(t, task, &policy.Filter{})
	isReset("client from before connection tracking", older)
	works("own connection from before connection tracking", remote, own)

	peer := policy.Peer{MAC: other.Link("eth0").MAC, Addr: netip.MustParseAddr("10.0.1.3")}
	mustApply(t, task, &policy.Filter{Peers: []policy.Peer{peer}})
	client, server := connect(t, other, task, "10.0.1.2:40000")
	for _, allowed := range prefixes("10.0.0.0/23", "0.0.0.0/0") {
		mustApply(t, task, &policy.Filter{Ranges: []netip.Prefix{allowed}})
		works("client that stays allowed", client, server)
	}
	peer.MAC = model.MAC{2}
	mustApply(t, task, &policy.Filter{Peers: []policy.Peer{peer}, Ranges: prefixes("10.0.2.0/23", "::/0")})
	isReset("client with the address of an allowed task, but not its MAC", client)
	works("own connection", remote, own)
}

func TestKernelTableCanBeSaved(t *testing.T) {
	ns, a := kerneltest.NewNamespace(t), netip.MustParseAddr("10.0.1.3")
	mustApply(t, ns, &policy.Filter{
		Peers: []policy.Peer{{MAC: model.MACFor(a), Addr: a}}, Except: []netip.Addr{a},
		Ranges: prefixes("10.0.0.0/15", "192.0.2.7/32", "2001:db8::/32"),
	})
	ns.Saved(t)
}
