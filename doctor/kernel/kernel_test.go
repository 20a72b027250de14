package kernel

import (
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

// TestKernelFeatures shows that all features are found in a kernel that has them, and that the search needs
// no temporary directory.
func TestKernelFeatures(t *testing.T) {
	kerneltest.Require(t, kerneltest.Bridge, kerneltest.VXLAN, kerneltest.NFTables, kerneltest.Macvlan)
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing")) // a temporary directory would outlive a killed process
	all, err := Features()
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range all {
		names = append(names, f.Name)
		if f.Err != "" && f.Restriction == "" || f.Name != "network namespaces" && f.Cure == "" {
			t.Errorf("%+v", f)
		}
	}
	if want := []string{"network namespaces", "veth", "bridge", "VXLAN", "macvlan", "locking of bridge ports",
		"nftables NAT", "nftables hashes", "nftables for bridges",
		"nftables for Ethernet headers"}; !slices.Equal(names, want) {
		t.Errorf("tried were %q, want %q", names, want)
	}
}

// TestKernelFaults causes one fault after the other on a host. Each must be reported with its cure, and no longer
// be reported after its repair.
func TestKernelFaults(t *testing.T) {
	kerneltest.Require(t, kerneltest.Bridge, kerneltest.VXLAN, kerneltest.NFTables)
	host, peer := kerneltest.NewNamespace(t), kerneltest.NewNamespace(t)
	kerneltest.Veth(t, 1500, kerneltest.End{NS: host, Name: "eth0", Addrs: []string{"192.0.2.1/24"}}, kerneltest.End{NS: peer, Name: "eth0", Addrs: []string{"192.0.2.2/24"}})
	sysctl := func(key, value string) {
		host.With(func(c *nl.Conn) error { return c.Sysctl(key, value) })
	}
	sysctl("net/ipv4/ip_forward", "1")
	var bridged bool // br_netfilter is loaded
	host.With(func(c *nl.Conn) error {
		err := c.Sysctl("net/bridge/bridge-nf-call-iptables", "0")
		bridged = err == nil
		if !bridged && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if bridged {
			return errors.Join(c.Sysctl("net/bridge/bridge-nf-call-ip6tables", "0"), c.Sysctl("net/bridge/bridge-nf-call-arptables", "0"))
		}
		return nil
	})
	var manager net.Listener
	peer.Do(func() (err error) {
		manager, err = net.Listen("tcp", "192.0.2.2:4747")
		return err
	})
	defer manager.Close()
	cfg := Config{HostNS: host.Path, NetnsDir: t.TempDir(), VTEP: netip.MustParseAddr("192.0.2.1"), Port: 4789, Managers: []string{"192.0.2.2:4747"}}
	peerNode := model.Node{Description: model.NodeDescription{Hostname: "n2", VTEP: netip.MustParseAddr("192.0.2.2")}}
	cfg.Nodes = []model.Node{peerNode}
	wrong := func() (out []doctor.Finding) {
		for _, f := range doctor.Examine(Observe(t.Context(), cfg)) {
			if f.Verdict == doctor.Wrong {
				out = append(out, f)
			}
		}
		return out
	}
	if got := wrong(); len(got) > 0 {
		t.Fatalf("a healthy host: %+v", got)
	}
	check := func(name, check, found, cure string) {
		t.Helper()
		got := wrong()
		if len(got) != 1 || got[0].Check != check || !strings.Contains(got[0].Found, found) || !strings.Contains(got[0].Cure, cure) {
			t.Errorf("%s: %+v", name, got)
		}
	}

	sysctl("net/ipv4/ip_forward", "0")
	check("forwarding off", "forwarding", "forwarding is 0", "daemon turns it on again")
	sysctl("net/ipv4/ip_forward", "1")

	undo := dropForwarded(t, host)
	check("a drop policy", "firewall", "chain FORWARD of table ip filter", "iptables -I FORWARD -i swarmnet0")
	undo(true)
	if got := wrong(); len(got) > 0 {
		t.Errorf("a drop policy that accepts ours: %+v", got)
	}
	undo(false)

	var socket net.PacketConn
	host.Do(func() (err error) {
		socket, err = net.ListenPacket("udp", "0.0.0.0:4789")
		return err
	})
	check("a taken port", "vxlan-port", "UDP port 4789 is taken by kernel.test (pid ", "--data-path-port")
	socket.Close()
	host.With(func(c *nl.Conn) error {
		if err := c.AddVXLAN("flannel.1", 1450, nl.VXLAN{VNI: 1, Local: cfg.VTEP, Port: 4789}, c.NS()); err != nil {
			return err
		}
		return c.SetUp(host.Link("flannel.1").Index)
	})
	if p, err := VXLANPort(cfg); err != nil || p.Holder != "" || !p.Shared {
		t.Errorf("a device with another VNI: %+v, %v", p, err)
	}
	cfg.Ingress = 1
	check("a device with our VNI", "vxlan-port", "is taken by the VXLAN device flannel.1", "--data-path-port")
	cfg.Ingress = 0
	host.With(func(c *nl.Conn) error { return c.DelLink("flannel.1") })

	mtu := func(n int) {
		host.With(func(c *nl.Conn) error { return c.SetMTU(host.Link("eth0").Index, n) })
	}
	harmless := func(check, found string) {
		t.Helper()
		all := doctor.Examine(Observe(t.Context(), cfg))
		says := func(f doctor.Finding) bool { return f.Check == check && strings.Contains(f.Found, found) }
		if doctor.AnyWrong(all) || !slices.ContainsFunc(all, says) {
			t.Errorf("want nothing wrong, and %q: %+v", found, all)
		}
	}
	mtu(1280)
	harmless("underlay", "an MTU of 1280")
	mtu(1500)

	if bridged {
		sysctl("net/bridge/bridge-nf-call-iptables", "1")
		harmless("br_netfilter", "br_netfilter is on in the host")
		sysctl("net/bridge/bridge-nf-call-iptables", "0")
	} else {
		t.Log("br_netfilter is not loaded: what is found when it is on was not tried")
	}

	manager.Close()
	check("a manager that does not listen", "manager", "nothing listens", "manager is running")
	cfg.Managers = nil
	cfg.Nodes[0].Ingress = []netip.Prefix{netip.MustParsePrefix("10.0.0.3/24")}
	check("a node without VXLAN", "node", "n2 (192.0.2.2:4789): the host is up, but nothing listens", "UDP")
	peer.With(func(c *nl.Conn) error { return c.DelLink("eth0") })
	cfg.VTEP = netip.Addr{}
	check("a node that is gone", "node", "n2 (192.0.2.2:4789): ", "check that the node is up")
}

// dropForwarded creates a chain that drops forwarded packets, as a host firewall has. The returned function accepts
// packets of swarmnet in it or, if accept is false, deletes its table.
func dropForwarded(t *testing.T, host *kerneltest.NS) func(accept bool) {
	t.Helper()
	var conn *nftables.Conn
	host.With(func(c *nl.Conn) (err error) {
		conn, err = nftables.New(nftables.WithNetNSFd(c.NS().FD()), nftables.AsLasting())
		return err
	})
	t.Cleanup(func() { conn.CloseLasting() })
	table := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "filter"})
	drop := nftables.ChainPolicyDrop
	chain := conn.AddChain(&nftables.Chain{Name: "FORWARD", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter, Policy: &drop})
	docker := conn.AddChain(&nftables.Chain{Name: "DOCKER", Table: table})
	add := func(c *nftables.Chain, exprs ...[]expr.Any) {
		conn.AddRule(&nftables.Rule{Table: table, Chain: c, Exprs: slices.Concat(exprs...)})
	}
	add(docker, iface(expr.MetaKeyIIFNAME, "docker0\x00"), accepted)
	add(docker, iface(expr.MetaKeyOIFNAME, "br-"), accepted)
	add(chain, []expr.Any{&expr.Counter{}}, []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: "DOCKER"}})
	add(chain, []expr.Any{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{1}}}, accepted)
	if err := conn.Flush(); err != nil {
		t.Fatal(err)
	}
	return func(accept bool) {
		t.Helper()
		if accept {
			add(chain, iface(expr.MetaKeyIIFNAME, "swarmnet0\x00"), accepted)
			add(chain, iface(expr.MetaKeyOIFNAME, "swarmnet"), accepted)
		} else {
			conn.DelTable(table)
		}
		if err := conn.Flush(); err != nil {
			t.Fatal(err)
		}
	}
}

var accepted = []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}

// iface matches interface names with the prefix name. If name ends with a NUL byte, it matches only that name.
func iface(key expr.MetaKey, name string) []expr.Any {
	data := []byte(name)
	if strings.HasSuffix(name, "\x00") {
		data = append(data, make([]byte, unix.IFNAMSIZ-len(data))...)
	}
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data}}
}

// TestKernelOwnVXLANPort shows that the VXLAN device in the daemon's fabric is not reported as a fault, although its
// socket belongs to the host's namespace.
func TestKernelOwnVXLANPort(t *testing.T) {
	kerneltest.Require(t, kerneltest.VXLAN)
	host, dir := kerneltest.NewNamespace(t), t.TempDir()
	if _, err := netns.Create(dir, "fabric"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := netns.Delete(dir, "fabric"); err != nil {
			t.Error(err)
		}
	})
	vtep := netip.MustParseAddr("192.0.2.1")
	host.With(func(c *nl.Conn) error { return c.AddAddr(host.Link("lo").Index, netip.PrefixFrom(vtep, 32)) })
	fabric := kerneltest.Adopt(t, filepath.Join(dir, "fabric"))
	fabric.With(func(f *nl.Conn) error {
		host.With(func(c *nl.Conn) error {
			return c.AddVXLAN("vx-4096", 1450, nl.VXLAN{VNI: 4096, Local: vtep, Port: 4789, Proxy: true}, f.NS())
		})
		return f.SetUp(fabric.Link("vx-4096").Index)
	})
	cfg := Config{HostNS: host.Path, NetnsDir: dir, VTEP: vtep, Port: 4789}
	if f := Observe(t.Context(), cfg); f.VXLAN.Holder != "" || !f.VXLAN.Ours {
		t.Errorf("our own device: %+v", f.VXLAN)
	}
	cfg.NetnsDir = t.TempDir()
	if f := Observe(t.Context(), cfg); f.VXLAN.Holder == "" {
		t.Errorf("the device of another: %+v", f.VXLAN)
	}
}
