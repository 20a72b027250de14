package kernel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/agent/sandbox"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

const underlayMTU = 1500

// site has some hosts on one underlay switch, each with a fabric, and the state of their managers.
type site struct {
	t     testing.TB
	hosts []*host
	set   model.AssignmentSet // without a Self
	mtu   int                 // of the underlay
	// underlay is the switch, with ports porta, portb, …
	underlay *kerneltest.NS
}

// host is a host of a site, in its own namespace.
type host struct {
	*kerneltest.NS
	site      *site
	id        model.NodeID
	fabric    *Fabric
	sandboxes *sandbox.Sandboxes
}

func newSite(t testing.TB, n int, networks ...model.VNI) *site {
	t.Helper()
	kerneltest.Require(t, kerneltest.Bridge, kerneltest.VXLAN, kerneltest.NFTables)
	s := &site{t: t, set: model.EmptyAssignmentSet(), mtu: underlayMTU}
	s.set.Cluster.DataPathPort = model.DefaultDataPathPort
	s.addNetwork(model.FirstVNI, true)
	for _, v := range networks {
		s.addNetwork(v, false)
	}
	var ends []kerneltest.End
	for i := 1; i <= n; i++ {
		h := s.addHost(byte(i))
		ends = append(ends, kerneltest.End{NS: h.NS, Name: "eth0", Addrs: []string{fmt.Sprintf("192.0.2.%d/24", i), fmt.Sprintf("2001:db8:1::%d/64", i)}})
	}
	s.underlay = kerneltest.Switch(t, underlayMTU, ends...)
	return s
}

func networkID(v model.VNI) model.NetworkID { return model.NetworkID("net" + v.String()) }

// subnet returns the subnet of a network: 10.0.VNI.0/24, or 10.255.0.0/24 for the ingress network.
func subnet(v model.VNI, hostPart byte) netip.Prefix {
	if v == model.FirstVNI {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 255, 0, hostPart}), 24)
	}
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(v), hostPart}), 24)
}

// subnet6 returns the IPv6 subnet: fd00:VNI::/64.
func subnet6(v model.VNI, hostPart byte) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom16([16]byte{0: 0xfd, 2: byte(v >> 8), 3: byte(v), 15: hostPart}), 64)
}

func (s *site) addNetwork(v model.VNI, ingress bool) {
	s.set.Networks[networkID(v)] = model.Network{
		ID: networkID(v), VNI: v, Spec: model.NetworkSpec{Name: v.String(), Driver: model.DriverOverlay, Ingress: ingress},
		Subnets: []model.Subnet{
			{Prefix: subnet(v, 0), Gateway: subnet(v, 1).Addr()},
			{Prefix: subnet6(v, 0), Gateway: subnet6(v, 1).Addr()},
		},
	}
}

func (s *site) addHost(i byte) *host {
	id := model.NodeID(fmt.Sprintf("n%d", i))
	s.set.Nodes[id] = model.Node{
		ID: id, Index: uint16(i), Ingress: []netip.Prefix{subnet(model.FirstVNI, 10+i), subnet6(model.FirstVNI, 10+i)},
		Description: model.NodeDescription{VTEP: netip.AddrFrom4([4]byte{192, 0, 2, i})},
	}
	dir := s.t.TempDir()
	ns := kerneltest.NewNamespace(s.t)
	h := &host{NS: ns, site: s, id: id, fabric: New(Config{HostNS: ns.Path, NetnsDir: dir})}
	h.sandboxes = sandbox.New(sandbox.Config{NetnsDir: dir, FabricNS: h.fabric.Path()})
	s.t.Cleanup(func() {
		names, _ := h.sandboxes.List()
		for _, name := range names {
			if err := h.sandboxes.Delete(context.Background(), name); err != nil {
				s.t.Error(err)
			}
		}
		if err := h.fabric.Remove(context.Background()); err != nil {
			s.t.Error(err)
		}
	})
	s.hosts = append(s.hosts, h)
	return h
}

// box is a sandbox on one network.
type box struct {
	*kerneltest.NS
	host *host
	spec sandbox.Spec
	addr netip.Addr // IPv4
	six  netip.Addr
}

// addBox adds a task with an endpoint to the site's state. The next converge creates its sandbox.
func (h *host) addBox(v model.VNI, hostPart byte) *box {
	p, p6 := subnet(v, hostPart), subnet6(v, hostPart)
	name := fmt.Sprintf("box%d-%d", v, hostPart)
	h.site.set.Endpoints[model.EndpointID(name)] = model.PeerEndpoint{Endpoint: model.Endpoint{
		ID: model.EndpointID(name), Network: networkID(v), Task: model.TaskID(name), Node: h.id, MAC: model.MACFor(p.Addr()), Addrs: []netip.Prefix{p, p6},
	}}
	h.site.set.Tasks[model.TaskID(name)] = model.Task{ID: model.TaskID(name), Node: h.id, Status: model.TaskStatus{State: model.TaskRunning}}
	spec := sandbox.Spec{Name: name, Interfaces: []sandbox.Interface{{
		Name: "eth0", MAC: model.MACFor(p.Addr()), Addrs: []netip.Prefix{p, p6}, MTU: underlayMTU - 50, VNI: v,
		DefaultVia: []netip.Addr{subnet(v, 1).Addr(), subnet6(v, 1).Addr()},
	}}}
	return &box{kerneltest.Adopt(h.site.t, h.sandboxes.Path(name)), h, spec, p.Addr(), p6.Addr()}
}

// desired returns the desired state that the host's agent would compute.
func (h *host) desired() overlay.Desired {
	set := h.site.set
	set.Self = h.id
	set.Tasks = map[model.TaskID]model.Task{}
	for id, t := range h.site.set.Tasks {
		if t.Node == h.id {
			set.Tasks[id] = t
		}
	}
	return overlay.Compute(set, h.site.mtu, 0)
}

func (h *host) reconcile() []overlay.Op {
	h.site.t.Helper()
	ops, err := h.fabric.Reconcile(context.Background(), h.desired())
	if err != nil {
		h.site.t.Fatal(err)
	}
	return ops
}

// converge reconciles every host and then creates the sandboxes.
func (s *site) converge(boxes ...*box) {
	s.t.Helper()
	for _, h := range s.hosts {
		h.reconcile()
	}
	for _, b := range boxes {
		if err := b.host.sandboxes.Ensure(context.Background(), b.spec); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (h *host) inFabric() *kerneltest.NS { return kerneltest.Adopt(h.site.t, h.fabric.Path()) }

// serve replies to every connection to addr with the client's address as the server sees it, and size more octets.
func serve(t testing.TB, ns *kerneltest.NS, addr netip.AddrPort, size int) {
	t.Helper()
	var ln net.Listener
	ns.Do(func() (err error) { ln, err = net.Listen("tcp", addr.String()); return err })
	done := make(chan struct{})
	t.Cleanup(func() { ln.Close(); <-done })
	go func() {
		defer close(done)
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			fmt.Fprintln(c, c.RemoteAddr().(*net.TCPAddr).IP)
			_, _ = io.CopyN(c, zeroes{}, int64(size))
			c.Close()
		}
	}()
}

type zeroes struct{}

func (zeroes) Read(b []byte) (int, error) { clear(b); return len(b), nil }

// ask connects from a namespace. It returns the client's address as the server sees it, and the number of other
// octets.
func ask(ns *kerneltest.NS, to netip.AddrPort, patience time.Duration) (seen string, size int, err error) {
	var c net.Conn
	ns.Do(func() error { c, err = net.DialTimeout("tcp", to.String(), patience); return nil })
	if err != nil {
		return "", 0, err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
		return "", 0, err
	}
	all, err := io.ReadAll(c)
	seen, rest, ok := strings.Cut(string(all), "\n")
	if err == nil && !ok {
		err = errors.New("the answer is cut")
	}
	return seen, len(rest), err
}
