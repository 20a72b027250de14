package kernel

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// cluster has some nodes and an outside host on one switch, with real fabrics and manually created sandboxes.
type cluster struct {
	t        *testing.T
	set      model.AssignmentSet // state of the managers; each node gets a copy with its own Self
	nodes    []*testNode
	outside  *kerneltest.NS
	narrowed int // by so many octets the nodes lower their MTU
}

type testNode struct {
	c      *cluster
	id     model.NodeID
	host   *kerneltest.NS
	under  netip.Addr
	fabric *overlaykernel.Fabric
	mesh   *MeshApplier
	vips   *VIPApplier
	key    [32]byte // of WireGuard
}

const (
	underlayMTU = 1500
	outsideAddr = "192.0.2.100"
	appVNI      = 5001
	ingressVNI  = 4096
)

// newCluster creates a cluster with the balancer that a daemon would choose on this kernel.
func newCluster(t *testing.T, n int) *cluster {
	t.Helper()
	choice, err := Choose("auto", "")
	if err != nil {
		t.Fatal(err)
	}
	return newClusterOver(t, n, func() Balancer { return choice.New(nil) })
}

// newClusterOver creates the cluster with a balancer for each node.
func newClusterOver(t *testing.T, n int, balancer func() Balancer) *cluster {
	t.Helper()
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.Bridge, kerneltest.VXLAN, kerneltest.NFTables)
	c := &cluster{t: t, set: model.EmptyAssignmentSet(), outside: kerneltest.NewNamespace(t)}
	c.set.Cluster.DataPathPort = model.DefaultDataPathPort
	c.network("ingress", ingressVNI, "10.255.0.0/24", true)
	c.network("app", appVNI, "10.0.1.0/24", false)
	ends := []kerneltest.End{{NS: c.outside, Name: "eth0", Addrs: []string{outsideAddr + "/24"}}}
	for i := 1; i <= n; i++ {
		node := &testNode{c: c, id: model.NodeID(fmt.Sprintf("node%d", i)), host: kerneltest.NewNamespace(t),
			under: netip.MustParseAddr(fmt.Sprintf("192.0.2.%d", i))}
		c.set.Nodes[node.id] = model.Node{ID: node.id, Index: uint16(i), Description: model.NodeDescription{VTEP: node.under},
			Status: model.NodeStatus{State: model.NodeReady}, Ingress: []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("10.255.0.%d/24", i))}}
		c.nodes = append(c.nodes, node)
		ends = append(ends, kerneltest.End{NS: node.host, Name: "eth0", Addrs: []string{node.under.String() + "/24"}})
	}
	kerneltest.Switch(t, underlayMTU, ends...)
	for _, node := range c.nodes {
		dir := t.TempDir()
		node.fabric = overlaykernel.New(overlaykernel.Config{HostNS: node.host.Path, NetnsDir: dir, PrivateKey: node.privateKey})
		t.Cleanup(func() {
			if err := node.fabric.Remove(context.Background()); err != nil {
				t.Error(err)
			}
		})
		cfg := Config{HostNS: node.host.Path, FabricNS: filepath.Join(dir, overlaykernel.FabricName)}
		choosePath(t, &cfg)
		cfg.Balancer = balancer()
		if testing.Verbose() {
			cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
		}
		node.mesh, node.vips = NewMeshApplier(cfg), NewVIPApplier(cfg)
		t.Cleanup(func() { node.mesh.Close() })
	}
	return c
}

// choosePath sets the data path that a daemon has by default, unless SWARMNET_PATH names another: "large" for that of a
// large cluster, or "fast" for the fast path.
func choosePath(t *testing.T, cfg *Config) {
	t.Helper()
	cfg.ReturnPath = ReturnByFaster
	switch path := os.Getenv("SWARMNET_PATH"); path {
	case "":
	case "large":
		cfg.ReturnPath = returnProbed
	case "fast":
		requireFastPath(t)
		cfg.FastPath = eagerFastPath()
	default:
		t.Fatalf("SWARMNET_PATH=%s: expected large or fast", path)
	}
}

func (c *cluster) network(name string, vni model.VNI, prefix string, ingress bool) {
	p := netip.MustParsePrefix(prefix)
	sub := model.Subnet{Prefix: p}
	if !ingress {
		sub.Gateway = p.Addr().Next()
	}
	c.set.Networks[model.NetworkID(name)] = model.Network{ID: model.NetworkID(name), VNI: vni,
		Spec: model.NetworkSpec{Name: name, Driver: model.DriverOverlay, Ingress: ingress}, Subnets: []model.Subnet{sub}}
}

// service adds a service with a VIP on the network app.
func (c *cluster) service(id model.ServiceID, vip string, ports ...model.PortSpec) {
	c.set.Services[id] = model.Service{ID: id, Ports: ports, VIPs: []model.VIP{{Network: "app", Addr: netip.MustParseAddr(vip)}}}
}

// task adds a task of the service on a node, with a sandbox on one network.
func (c *cluster) task(service model.ServiceID, id model.TaskID, on int, network model.NetworkID, addr string) *kerneltest.NS {
	c.t.Helper()
	node := c.nodes[on]
	p := netip.PrefixFrom(netip.MustParseAddr(addr), 24)
	ep := model.Endpoint{ID: model.EndpointID(id), Network: network, Task: id, Service: service, Node: node.id,
		MAC: model.MACFor(p.Addr()), Addrs: []netip.Prefix{p}, DefaultRoute: true}
	if subs := c.set.Networks[network].Subnets; len(subs) > 1 {
		ep.Addrs = append(ep.Addrs, like(subs[1].Prefix, p.Addr()))
	}
	c.set.Endpoints[ep.ID] = model.PeerEndpoint{Endpoint: ep, Desired: model.DesireRunning, State: model.TaskRunning}
	c.set.Tasks[id] = model.Task{ID: id, Service: service, Node: node.id, Ports: c.set.Services[service].Ports, Desired: model.DesireRunning}
	c.apply()
	return node.sandbox(ep)
}

// sandbox creates a network namespace for an endpoint and connects it to the bridge of its network.
func (n *testNode) sandbox(ep model.Endpoint) *kerneltest.NS {
	t := n.c.t
	t.Helper()
	ns := kerneltest.NewNamespace(t)
	net := n.c.set.Networks[ep.Network]
	name := "ve-" + string(ep.ID)
	sb, err := netns.Open(ns.Path)
	if err != nil {
		t.Fatal(err)
	}
	defer sb.Close()
	n.fabricNS().With(func(c *nl.Conn) error {
		br, _, err := c.Link(overlay.BridgeName(net.VNI))
		if err != nil {
			return err
		}
		if err := c.AddVeth(br.MTU, nl.Veth{Name: name}, nl.Veth{Name: "eth0", MAC: ep.MAC, NS: sb}); err != nil {
			return err
		}
		l, _, err := c.Link(name)
		if err != nil {
			return err
		}
		if err := c.SetMaster(l.Index, br.Index); err != nil {
			return err
		}
		return c.SetUp(l.Index)
	})
	ns.With(func(c *nl.Conn) error {
		l, _, err := c.Link("eth0")
		if err != nil {
			return err
		}
		if err := c.SetUp(l.Index); err != nil {
			return err
		}
		for i, a := range ep.Addrs {
			via, all := net.Subnets[i].Gateway, netip.IPv4Unspecified()
			if net.Spec.Ingress {
				via = n.c.set.Nodes[n.id].Ingress[i].Addr()
			}
			if a.Addr().Is6() {
				all = netip.IPv6Unspecified()
			}
			if err := c.AddAddr(l.Index, a); err != nil {
				return err
			}
			if err := c.ReplaceRoute(nl.Route{Dst: netip.PrefixFrom(all, 0), Via: via, Index: l.Index}); err != nil {
				return err
			}
		}
		return nil
	})
	return ns
}

// like returns an address of the prefix with the last octet of a.
func like(in netip.Prefix, a netip.Addr) netip.Prefix {
	b, of := in.Addr().AsSlice(), a.AsSlice()
	b[len(b)-1] = of[len(of)-1]
	addr, _ := netip.AddrFromSlice(b)
	return netip.PrefixFrom(addr, in.Bits())
}

const outsideAddr6 = "2001:db8:1::64"

// bothFamilies adds IPv6 to the networks, the hosts and the outside host. It must be called before services and tasks
// are added.
func (c *cluster) bothFamilies() {
	c.t.Helper()
	kerneltest.Require(c.t, kerneltest.IPv6)
	for name, prefix := range map[model.NetworkID]string{"ingress": "fd00:ff::/64", "app": "fd00:1::/64"} {
		n := c.set.Networks[name]
		sub := model.Subnet{Prefix: netip.MustParsePrefix(prefix)}
		if !n.Spec.Ingress {
			sub.Gateway = sub.Prefix.Addr().Next()
		}
		n.Subnets = append(n.Subnets, sub)
		c.set.Networks[name] = n
	}
	under := func(ns *kerneltest.NS, a netip.Addr) {
		ns.With(func(conn *nl.Conn) error {
			return conn.AddAddr(ns.Link("eth0").Index, like(netip.MustParsePrefix("2001:db8:1::/64"), a))
		})
	}
	under(c.outside, netip.MustParseAddr(outsideAddr))
	for _, node := range c.nodes {
		under(node.host, node.under)
		n := c.set.Nodes[node.id]
		n.Ingress = append(n.Ingress, like(netip.MustParsePrefix("fd00:ff::/64"), n.Ingress[0].Addr()))
		c.set.Nodes[node.id] = n
	}
}

// entry6 returns the node's IPv6 address with a port.
func (n *testNode) entry6(port int) string {
	return fmt.Sprintf("[%s]:%d", like(netip.MustParsePrefix("2001:db8:1::/64"), n.under).Addr(), port)
}

func (n *testNode) fabricNS() *kerneltest.NS { return kerneltest.Adopt(n.c.t, n.fabric.Path()) }

// view returns the assignment set for this node, which only has the node's own tasks.
func (n *testNode) view() model.AssignmentSet {
	set := n.c.set
	set.Self = n.id
	set.Tasks = map[model.TaskID]model.Task{}
	for id, t := range n.c.set.Tasks {
		if t.Node == n.id {
			set.Tasks[id] = t
		}
	}
	return set
}

func (n *testNode) wanted() ingress.Mesh {
	return ingress.ComputeMesh(n.view(), gossip.View{})
}

func (c *cluster) mtu() int { return underlayMTU - c.narrowed }

// apply applies the current set on all nodes.
func (c *cluster) apply() {
	c.t.Helper()
	for _, n := range c.nodes {
		if _, err := n.fabric.Reconcile(context.Background(), overlay.Compute(n.view(), c.mtu(), 0)); err != nil {
			c.t.Fatal(err)
		}
		n.reconcile()
	}
}

// restartWith gives all nodes another balancer, as a restart of their daemons does.
func (c *cluster) restartWith(balancer func() Balancer) {
	c.t.Helper()
	for _, n := range c.nodes {
		n.mesh.Close()
		cfg := n.mesh.cfg
		cfg.Balancer = balancer()
		n.mesh, n.vips = NewMeshApplier(cfg), NewVIPApplier(cfg)
		c.t.Cleanup(func() { n.mesh.Close() })
	}
	c.apply()
}

func (n *testNode) reconcile() int {
	n.c.t.Helper()
	changes, err := n.mesh.Reconcile(context.Background(), n.wanted())
	if err != nil {
		n.c.t.Fatalf("%s: %v", n.id, err)
	}
	return changes
}

// balance applies the virtual addresses in the sandbox of a task.
func (c *cluster) balance(on int, task model.TaskID, sandbox *kerneltest.NS) int {
	c.t.Helper()
	n := c.nodes[on]
	changes, err := n.vips.Reconcile(context.Background(), sandbox.Path, ingress.ComputeVIPs(n.view(), gossip.View{})[task])
	if err != nil {
		c.t.Fatal(err)
	}
	return changes
}

// remove removes a task from the set.
func (c *cluster) remove(id model.TaskID) {
	delete(c.set.Tasks, id)
	delete(c.set.Endpoints, model.EndpointID(id))
}
