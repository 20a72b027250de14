package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/local"
	ingresskernel "github.com/swarmnet/swarmnet/ingress/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/dns"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// node is the data path of a host without the daemon. The host is the namespace of the process. It has one sandbox
// and an outside client.
type node struct {
	dir    string
	fabric *overlaykernel.Fabric
	mesh   *ingresskernel.MeshApplier
	vips   *ingresskernel.VIPApplier
	names  *dns.Server

	readings changes.Log
	planner  desired.Planner
	book     dns.Book
	dirty    func() bool
}

// newNode creates the host's device and a client on it.
func newNode() (*node, error) { return newNodeOver(nil) }

// newNodeOver is like newNode with a given balancer. nil means nftables.
func newNodeOver(b ingresskernel.Balancer) (*node, error) {
	dir, err := os.MkdirTemp("", "bench")
	if err != nil {
		return nil, err
	}
	n := &node{dir: dir, names: dns.NewServer(dns.Config{})}
	clocks := &nft.Clocks{}
	n.fabric = overlaykernel.New(overlaykernel.Config{NetnsDir: dir, Dirty: n.isDirty, Clocks: clocks})
	cfg := ingresskernel.Config{FabricNS: n.fabric.Path(), Dirty: n.isDirty, Clocks: clocks, Balancer: b}
	n.mesh, n.vips = ingresskernel.NewMeshApplier(cfg), ingresskernel.NewVIPApplier(cfg)
	if _, err := netns.Create(dir, "client"); err != nil {
		return n, err
	}
	host, err := nl.Open("")
	if err != nil {
		return n, err
	}
	defer host.Close()
	lo, _, err := host.Link("lo")
	if err != nil {
		return n, err
	}
	client, err := nl.Open(n.client())
	if err != nil {
		return n, err
	}
	defer client.Close()
	return n, errors.Join(host.SetUp(lo.Index), pair(host, "under", netip.PrefixFrom(hostAddr, 24), client, netip.PrefixFrom(clientAddr, 24)))
}

// isDirty returns false unless a scenario sets dirty, because no other program changes the kernel's state.
func (n *node) isDirty() bool { return n.dirty != nil && n.dirty() }

func (n *node) client() string  { return filepath.Join(n.dir, "client") }
func (n *node) sandbox() string { return filepath.Join(n.dir, "sandbox") }

// pair connects two namespaces. The link is called name in the first one and eth0 in the second.
func pair(a *nl.Conn, name string, addrA netip.Prefix, b *nl.Conn, addrB netip.Prefix) error {
	if err := a.AddVeth(1500, nl.Veth{Name: name}, nl.Veth{Name: "eth0", NS: b.NS()}); err != nil {
		return err
	}
	one, _, err1 := a.Link(name)
	two, _, err2 := b.Link("eth0")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if addrA.IsValid() {
		if err := a.AddAddr(one.Index, addrA); err != nil {
			return err
		}
	}
	return errors.Join(b.AddAddr(two.Index, addrB), a.SetUp(one.Index), b.SetUp(two.Index))
}

// close removes the objects that do not end with the process.
func (n *node) close() error {
	return errors.Join(n.mesh.Close(), n.fabric.Remove(context.Background()), netns.Delete(n.dir, "client"), netns.Delete(n.dir, "sandbox"), os.RemoveAll(n.dir))
}

// parts has the durations of the parts of a pass, in seconds.
type parts struct{ intake, compute, names, fabric, mesh, vips, cpu float64 }

func (p parts) sum() float64 { return p.intake + p.compute + p.names + p.fabric + p.mesh + p.vips }

// want returns the desired state for the given assignments and gossip view.
func (n *node) want(w *world) (*changes.Step, desired.NodeState) {
	reading := n.readings.Next(local.Merge(w.set, local.Fragment{}), w.view)
	return reading, n.planner.Compute(reading, desired.Local{UnderlayMTU: 1500})
}

// program applies the assignments and the gossip view like the agent, but one part after the other.
func (n *node) program(ctx context.Context, w *world) (p parts, err error) {
	cpu := cpuSeconds(0)
	defer func() { p.cpu = cpuSeconds(0) - cpu }()
	lap := stopwatch()
	reading, want := n.want(w)
	p.compute = lap()
	n.names.Update(n.book.Compute(reading))
	p.names = lap()
	if _, err := n.fabric.Reconcile(ctx, want.Overlay); err != nil {
		return p, err
	}
	p.fabric = lap()
	if _, err := n.mesh.Reconcile(ctx, want.Mesh); err != nil {
		return p, err
	}
	p.mesh = lap()
	if len(want.Tasks) != 1 {
		return p, fmt.Errorf("%d tasks are here instead of one", len(want.Tasks))
	}
	if err := n.ensureSandbox(want.Tasks[0]); err != nil {
		return p, err
	}
	lap()
	if _, err := n.vips.Reconcile(ctx, n.sandbox(), want.Tasks[0].VIPs); err != nil {
		return p, err
	}
	p.vips = lap()
	return p, nil
}

func (n *node) ensureSandbox(t desired.Task) error {
	created, err := netns.Create(n.dir, "sandbox")
	if err != nil || !created {
		return err
	}
	fabric, err := nl.Open(n.fabric.Path())
	if err != nil {
		return err
	}
	defer fabric.Close()
	box, err := nl.Open(n.sandbox())
	if err != nil {
		return err
	}
	defer box.Close()
	ifc := t.Sandbox.Interfaces[0]
	if err := pair(fabric, "ve-bench", netip.Prefix{}, box, ifc.Addrs[0]); err != nil {
		return err
	}
	end, _, err1 := fabric.Link("ve-bench")
	br, _, err2 := fabric.Link(overlay.BridgeName(ifc.VNI))
	eth, _, err3 := box.Link("eth0")
	lo, _, err4 := box.Link("lo")
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return err
	}
	return errors.Join(fabric.SetMaster(end.Index, br.Index), box.SetMAC(eth.Index, ifc.MAC), box.SetUp(lo.Index),
		box.ReplaceRoute(nl.Route{Dst: netip.PrefixFrom(netip.IPv4Unspecified(), 0), Via: ifc.DefaultVia[0], Index: eth.Index}))
}

// stopwatch returns a function that returns the seconds since its last call.
func stopwatch() func() float64 {
	last := time.Now()
	return func() float64 {
		now := time.Now()
		d := now.Sub(last)
		last = now
		return d.Seconds()
	}
}
