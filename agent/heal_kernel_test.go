package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/local/store"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// ward is a node of a cluster of two on the real kernel, whose objects other programs change. It has a network with a
// local and a remote task, a service with a virtual address and a published port, and a local network with a sandbox.
type ward struct {
	*iron
	t     *testing.T
	boss  *boss
	local *store.Store
	agent *Agent
	stop  func()
}

func newWard(t *testing.T) *ward {
	t.Helper()
	kerneltest.Require(t, kerneltest.VXLAN, kerneltest.IPv6)
	w := &ward{iron: newIron(t), t: t, boss: newBoss(t)}
	meddle(t, "", func() error {
		if err := netlink.LinkAdd(&netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}}); err != nil {
			return netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}, PeerName: "eth0p"})
		}
		return nil
	})
	t.Cleanup(func() { meddle(t, "", func() error { return withLink("eth0", netlink.LinkDel) }) })
	meddle(t, "", func() error {
		a, err := netlink.ParseAddr("192.0.2.1/24")
		return errors.Join(err, withLink("eth0", func(l netlink.Link) error { return errors.Join(netlink.AddrAdd(l, a), netlink.LinkSetUp(l)) }))
	})
	var err error
	if w.local, err = store.Open(filepath.Join(w.dir, "local"), local.Env{Now: time.Now()}, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, name := range []string{"box", "plain"} {
			_, err := w.local.Step(func(s local.State) (local.State, error) {
				next, _, err := s.RemoveSandbox(name, true)
				return next, err
			})
			if err != nil {
				t.Error(err)
			}
		}
		testwait.Until(t, "the sandbox is gone", func() bool { return len(w.local.Read().Sandboxes) == 0 })
		w.stop()
		if err := w.agent.Leave(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return w
}

// start runs an agent with an interval for regular checks.
func (w *ward) start(resync time.Duration) {
	w.t.Helper()
	cfg := Config{
		NodeID: "n1", ClusterID: "c1", DataDir: w.dir, RunDir: w.dir, Hostname: "n1", VTEP: netip.MustParseAddr("192.0.2.1"), Local: w.local, resync: resync,
		Managers: []string{w.boss.addr}, Logger: slog.New(slog.DiscardHandler),
	}
	if testing.Verbose() {
		cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	cfg = cfg.withDefaults()
	var a atomic.Pointer[Agent] // existing workloads are reported before the agent exists
	p, err := w.boot(cfg, func(id model.TaskID) {
		if a := a.Load(); a != nil {
			a.runners.WorkloadChanged(id)
		}
	})
	if err != nil {
		w.t.Fatal(err)
	}
	p.paths = wide{} // the second node exists only in the assignments
	cfg.Dial = func(_ context.Context, addr string) (*grpc.ClientConn, error) {
		return grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	}
	w.agent = newAgent(cfg, p, make([]byte, 64))
	a.Store(w.agent)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- w.agent.Run(ctx) }()
	w.stop = func() {
		cancel()
		if err := <-ended; err != nil {
			w.t.Error(err)
		}
		w.stop = nil
	}
}

// assign returns the assignments from the managers.
func (w *ward) assign() model.AssignmentSet {
	set := model.EmptyAssignmentSet()
	set.Revision, set.Self = 1, "n1"
	set.Cluster = model.ClusterView{ID: "c1", DataPathPort: model.DefaultDataPathPort}
	for i, id := range []model.NodeID{"n1", "n2"} {
		set.Nodes[id] = model.Node{ID: id, Index: uint16(i + 1), Description: model.NodeDescription{Hostname: string(id), VTEP: netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})},
			Status: model.NodeStatus{State: model.NodeReady}, Ingress: []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 255, 0, byte(i + 1)}), 24)}}
	}
	set.Networks["ingress"] = model.Network{ID: "ingress", VNI: 4096, Spec: model.NetworkSpec{Name: "ingress", Driver: model.DriverOverlay, Ingress: true},
		Subnets: []model.Subnet{{Prefix: netip.MustParsePrefix("10.255.0.0/24")}}}
	set.Networks["app"] = model.Network{ID: "app", VNI: 4097, Spec: model.NetworkSpec{Name: "app", Driver: model.DriverOverlay},
		Subnets: []model.Subnet{{Prefix: netip.MustParsePrefix("10.0.1.0/24"), Gateway: netip.MustParseAddr("10.0.1.1")}}}
	ports := []model.PortSpec{{Protocol: model.TCP, Published: 8080, Target: 80, Mode: model.PublishIngress}}
	set.Services["web"] = model.Service{ID: "web", Spec: model.ServiceSpec{Name: "web"}, Ports: ports, VIPs: []model.VIP{{Network: "app", Addr: netip.MustParseAddr("10.0.1.9")}}}
	for i, id := range []model.TaskID{"t1", "t2"} {
		addr := netip.AddrFrom4([4]byte{10, 0, 1, byte(11 + i)})
		node := model.NodeID(fmt.Sprint("n", i+1))
		set.Endpoints[model.EndpointID(id)] = model.PeerEndpoint{Desired: model.DesireRunning, State: model.TaskRunning, Endpoint: model.Endpoint{
			ID: model.EndpointID(id), Network: "app", Task: id, Service: "web", Node: node, MAC: model.MACFor(addr), Addrs: []netip.Prefix{netip.PrefixFrom(addr, 24)}, DefaultRoute: true}}
	}
	set.Tasks["t1"] = model.Task{ID: "t1", Service: "web", ServiceName: "web", Slot: 1, Node: "n1", Desired: model.DesireRunning, Ports: ports,
		Networks: []model.NetworkAttachment{{Network: "app"}}, Spec: model.TaskSpec{Command: []string{"sleep", "100000"}}}
	return set
}

// agrees waits until there is no difference and the agent has noticed that itself.
func (w *ward) agrees(what string) {
	w.t.Helper()
	deadline := testwait.Deadline()
	for {
		d, err := w.agent.Diff(w.t.Context())
		if err == nil && d.Agrees() {
			return
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("%s: %v %+v\n%s", what, err, d, strings.Join(w.look(), "\n"))
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// meddle calls fn in a namespace, like another program.
func meddle(t *testing.T, path string, fn func() error) {
	t.Helper()
	if err := netns.Do(path, fn); err != nil {
		t.Fatal(err)
	}
}

func (w *ward) fabricPath() string { return filepath.Join(w.dir, "netns", "fabric") }

func (w *ward) boxPath(id string) string { return filepath.Join(w.dir, "netns", "sb-"+id) }

// look returns all of our objects in the kernel, each on a line.
func (w *ward) look() (out []string) {
	for name, path := range map[string]string{"host": "", "fabric": w.fabricPath(), "task": w.boxPath("t1"), "box": w.boxPath("box"), "plain": w.boxPath("plain")} {
		var lines []string
		err := netns.Do(path, func() (err error) { lines, err = lookHere(); return err })
		if err != nil {
			lines = append(lines, "error "+err.Error())
		}
		lines = append(lines, tablesOf(path)...)
		for _, l := range lines {
			out = append(out, name+": "+l)
		}
	}
	slices.Sort(out)
	return out
}

// lookHere reads the objects with the library, independently of the code under test.
func lookHere() (out []string, err error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, err
	}
	names := map[int]string{}
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
	}
	for _, l := range links {
		a := l.Attrs()
		mac := a.HardwareAddr.String()
		if l.Type() == "veth" && !strings.HasPrefix(a.Name, "eth") || l.Type() == "vxlan" {
			mac = "random"
		}
		line := fmt.Sprintf("link %s %s %s mtu=%d up=%t master=%s alias=%q", a.Name, l.Type(), mac, a.MTU, a.Flags&net.FlagUp != 0, names[a.MasterIndex], a.Alias)
		if v, ok := l.(*netlink.Vxlan); ok {
			line += fmt.Sprintf(" id=%d local=%s learning=%t", v.VxlanId, v.SrcAddr, v.Learning)
		}
		if b, ok := l.(*netlink.Bridge); ok && b.VlanFiltering != nil {
			line += fmt.Sprintf(" filtering=%t", *b.VlanFiltering)
		}
		out = append(out, line)
		if a.MasterIndex != 0 {
			if p, err := netlink.LinkGetProtinfo(l); err == nil {
				out = append(out, fmt.Sprintf("port %s %+v", a.Name, p))
			}
		}
		for _, family := range []int{unix.AF_INET, unix.AF_INET6, unix.AF_BRIDGE} {
			list, err := netlink.NeighList(a.Index, family)
			if err != nil {
				return out, err
			}
			for _, n := range list {
				isOurs := n.State&(unix.NUD_PERMANENT|unix.NUD_NOARP) != 0 && n.LinkIndex == a.Index && n.HardwareAddr[0] == 2 && n.HardwareAddr[1] == 0x42
				isOfVeth := l.Type() == "veth" && slices.Equal(n.HardwareAddr, a.HardwareAddr) // the kernel draws that at random
				if isOurs && !isOfVeth {
					out = append(out, fmt.Sprintf("neigh %d %s %s %s", family, a.Name, n.IP, n.HardwareAddr))
				}
			}
		}
		addrs, err := netlink.AddrList(l, netlink.FAMILY_ALL)
		if err != nil {
			return out, err
		}
		for _, x := range addrs {
			if x.Scope != unix.RT_SCOPE_LINK || x.IP.To4() != nil {
				out = append(out, fmt.Sprintf("addr %s dev %s", x.IPNet, a.Name))
			}
		}
	}
	routes, err := netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: unix.RT_TABLE_UNSPEC, Protocol: nl.RouteProtocol}, netlink.RT_FILTER_TABLE|netlink.RT_FILTER_PROTOCOL)
	if err != nil {
		return out, err
	}
	for _, r := range routes {
		out = append(out, fmt.Sprintf("route %s via %s dev %s table %d metric %d", r.Dst, r.Gw, names[r.LinkIndex], r.Table, r.Priority))
	}
	for _, family := range []int{unix.AF_INET, unix.AF_INET6} {
		rules, err := netlink.RuleList(family)
		if err != nil {
			return out, err
		}
		for _, r := range rules {
			out = append(out, "rule "+r.String())
		}
	}
	for _, key := range []string{"net/ipv4/ip_forward", "net/ipv4/conf/swarmnet0/forwarding", "net/ipv4/conf/all/rp_filter", "net/ipv6/conf/all/forwarding", "net/ipv6/conf/all/accept_ra", "net/ipv6/conf/all/accept_dad",
		"net/ipv4/conf/swarmnet0/route_localnet", "net/ipv4/conf/br-4096/rp_filter", "net/bridge/bridge-nf-call-iptables"} {
		if b, err := os.ReadFile("/proc/sys/" + key); err == nil {
			out = append(out, key+"="+strings.TrimSpace(string(b)))
		}
	}
	return out, nil
}

// indexRules returns a replacer for rules with the index of an interface, because a new interface has another one. It
// also joins the lines of a table.
func indexRules(path string) *strings.Replacer {
	indexOf := func(name string) int {
		c, err := nl.Open(path)
		if err != nil {
			return 0
		}
		defer c.Close()
		l, _, _ := c.Link(name) // a missing one is a difference anyway
		return l.Index
	}
	uplink := indexOf("uplink")
	notFrom, notTo := nft.IIFIsNot(uplink), nft.OIFIsNot(uplink)
	away := nft.R(nft.INet, notFrom, notTo, nft.GotoChain("between"))
	stays := nft.R(nft.INet, notTo, nft.Accept())
	show := nft.R(nft.INet, nft.MarkIs(overlay.EntryMark, overlay.EntryMark), notFrom, notTo, nft.GotoChain("restore"))
	zone := nft.R(nft.INet, nft.IIFIs(indexOf("br-4096")), nft.Ethernet(),
		nft.CTOriginalZoneMap("zones_256", nft.FieldMAC))
	return strings.NewReplacer(away.ID, "neither is uplink", stays.ID, "not to uplink", show.ID, "was hidden",
		zone.ID, "from the bridge", "\n", "; ")
}

// ourTables are the names of all our tables.
var ourTables = []string{"swarmnet_fabric", "swarmnet_ingress", "swarmnet_balancer", "swarmnet_hairpin", "swarmnet_vip"}

func tablesOf(path string) (out []string) {
	byIndex := indexRules(path)
	withTables(path, func(c *nft.Conn) {
		for _, name := range ourTables {
			for _, family := range []nft.Family{nft.INet, nft.Bridge} {
				t, err := c.Observe(family, name)
				if err != nil {
					out = append(out, "error "+err.Error())
				} else if t != nil {
					slices.SortFunc(t.Sets, func(a, b nft.Set) int { return strings.Compare(a.Name, b.Name) })
					slices.SortFunc(t.Chains, func(a, b nft.Chain) int { return strings.Compare(a.Name, b.Name) })
					for _, c := range t.Chains {
						out = append(out, fmt.Sprintf("chain %s %s %s %+v %d rules", family, name, c.Name, c.Base, len(c.Rules)))
					}
					out = append(out, fmt.Sprintf("dormant=%t %s", t.Dormant, byIndex.Replace(t.String())))
				}
			}
		}
	})
	return out
}

func withTables(path string, fn func(*nft.Conn)) {
	open := netns.Current
	if path != "" {
		open = func() (*netns.Handle, error) { return netns.Open(path) }
	}
	ns, err := open()
	if err != nil {
		return // then this is the difference
	}
	defer ns.Close()
	c, err := nft.Open(ns)
	if err != nil {
		return
	}
	defer c.Close()
	fn(c)
}

// TestKernelHealing deletes or changes our objects, one at a time. The agent only reacts to kernel events, without
// regular checks. For objects without events, it checks every second.
func TestKernelHealing(t *testing.T) {
	testenv.Heavy(t)
	w := newWard(t)
	w.start(time.Hour)
	w.boss.sets <- w.assign()
	w.ownBox()
	testwait.Until(t, "the task runs", func() bool { return w.boss.last("t1").State == model.TaskRunning })
	w.agrees("at first")
	heard, silent := w.damages()
	// Do this at once, because the agent may not yet receive events of the new fabric and sandboxes.
	const first = "box eth0 down"
	w.heal(map[string]damage{first: heard[first]})
	delete(heard, first)
	w.heal(heard)
	w.stop()

	// A restarted daemon finds all objects unchanged, and changes nothing.
	before := w.look()
	w.boss = newBoss(t) // the session of the first daemon could still take the assignments
	w.start(time.Second)
	w.boss.sets <- w.assign()
	w.agrees("another daemon")
	if n := w.agent.Repaired(); n != 0 || !slices.Equal(w.look(), before) {
		t.Errorf("a daemon that starts changed something: %v", without(w.look(), before))
	}
	w.heal(silent)
}

// heal applies each change and waits for its repair.
func (w *ward) heal(damages map[string]damage) {
	for _, name := range slices.Sorted(maps.Keys(damages)) {
		w.t.Run(name, func(t *testing.T) {
			w := &ward{iron: w.iron, t: t, boss: w.boss, local: w.local, agent: w.agent}
			w.agrees("before")
			before, repaired := w.look(), w.agent.Repaired()
			d := damages[name]
			at := time.Now()
			if err := netns.Do(d.in, d.do); errors.Is(err, errNothing) {
				t.Skip(err)
			} else if err != nil {
				t.Fatal(err)
			}
			whole := func() bool { return (d.untold || w.agent.Repaired() > repaired) && slices.Equal(w.look(), before) }
			for deadline := testwait.Deadline(); !whole(); time.Sleep(10 * time.Millisecond) {
				if time.Now().After(deadline) {
					now := w.look()
					t.Fatalf("it is not repaired, with %d changes noticed:\n%s", w.agent.Repaired()-repaired, strings.Join(append(without(before, now), without(now, before)...), "\n"))
				}
			}
			t.Logf("whole again after %v", time.Since(at).Round(time.Millisecond))
			w.agrees("after")
		})
	}
}

// damage is a change by another program in a namespace.
type damage struct {
	in string
	do func() error
	// untold means that the repair may come before the change is noticed, or does not count as drift.
	untold bool
}

// ownBox creates a local network of the node with a sandbox on it.
func (w *ward) ownBox() {
	w.t.Helper()
	env := local.Env{Now: time.Now()}
	step := func(f func(s local.State) (local.State, error)) {
		w.t.Helper()
		if _, err := w.local.Step(f); err != nil {
			w.t.Fatal(err)
		}
	}
	step(func(s local.State) (local.State, error) {
		next, _, err := s.CreateNetwork("lan", model.NetworkSpec{Name: "lan"}, env)
		return next, err
	})
	spec := model.SandboxSpec{Name: "box", Networks: []model.NetworkAttachment{{Network: "lan"}}, Task: model.TaskSpec{Command: []string{"sleep", "100000"}}}
	plain := model.SandboxSpec{Name: "plain", Mode: model.ModeNone, Task: spec.Task} // it has no port in the fabric
	for id, spec := range map[model.TaskID]model.SandboxSpec{"box": spec, "plain": plain} {
		step(func(s local.State) (local.State, error) {
			next, _, err := s.CreateSandbox(id, spec, env)
			return next, err
		})
		step(func(s local.State) (local.State, error) {
			next, _, err := s.Start(spec.Name, env)
			return next, err
		})
		testwait.Until(w.t, "the sandbox runs", func() bool { return w.local.Read().Sandboxes[id].State == model.SandboxRunning })
	}
}
