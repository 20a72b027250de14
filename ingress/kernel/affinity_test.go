package kernel

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/affinity"
	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

var byClient = model.ServiceSpec{Affinity: model.AffinityClientIP}

// choose sets the balancing of the service web, and applies it on the nodes.
func (c *cluster) choose(spec model.ServiceSpec) {
	c.t.Helper()
	s := c.set.Services["web"]
	s.Spec = spec
	c.set.Services["web"] = s
	c.apply()
}

// webTasks adds tasks t1, t2, … of web on these nodes, at 10.0.1.11 and up.
func (c *cluster) webTasks(on ...int) {
	for i, node := range on {
		id := fmt.Sprint("t", i+1)
		serve(c.t, c.task("web", model.TaskID(id), node, "app", fmt.Sprint("10.0.1.", 11+i)), id, 80)
	}
}

// clients gives the outside host n more addresses of each family.
func (c *cluster) clients(n int) (all []netip.Addr) {
	index := c.outside.Link("eth0").Index
	for i := range n {
		for _, p := range []string{"192.0.2.%d/24", "2001:db8:1::1:%d/64"} {
			p := netip.MustParsePrefix(fmt.Sprintf(p, 101+i))
			c.outside.With(func(conn *nl.Conn) error { return conn.AddAddr(index, p) })
			all = append(all, p.Addr())
		}
	}
	return all
}

// taskOf returns the task that package ingress expects for a client of web.
func (c *cluster) taskOf(client netip.Addr) string {
	to := c.nodes[0].wanted().Ports[0].Buckets(client.Is6())[affinity.Bucket(client)]
	return fmt.Sprint("t", to.As16()[15]-10)
}

// sticks checks that each client reaches its task by every node, over TCP and UDP.
func (c *cluster) sticks(clients []netip.Addr) {
	c.t.Helper()
	used := map[string]bool{}
	for _, client := range clients {
		want := c.taskOf(client)
		used[want] = true
		for _, n := range c.nodes {
			to := port6(n.under, 8080)
			if client.Is6() {
				to = n.entry6(8080)
			}
			for _, network := range []string{"tcp", "udp"} {
				got, saw := askFrom(c.t, c.outside, network, port6(client, 0), to)
				if got != want || saw.Addr() != client {
					c.t.Fatalf("%s from %s to %s: %s saw %s, want %s", network, client, to, got, saw, want)
				}
			}
		}
	}
	if len(used) < 2 {
		c.t.Errorf("all clients get %v", used)
	}
}

// A client reaches one task by every node, at the virtual address, and at a port of its own node.
func TestKernelConformanceAffinity(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.bothFamilies()
		ports := append(web(model.PublishIngress),
			model.PortSpec{Protocol: model.SCTP, Published: 8080, Target: 80},
			model.PortSpec{Published: 8443, Target: 80, HostIP: c.nodes[0].under})
		c.service6("web", "10.0.1.200", ports...)
		c.service("client", "10.0.1.201")
		box := c.task("client", "c1", 0, "app", "10.0.1.20")
		c.webTasks(0, 1, 1)
		c.choose(byClient)
		c.balance(0, "c1", box)
		clients := c.clients(6)
		c.sticks(clients)
		want := c.taskOf(netip.MustParseAddr("10.0.1.20"))
		for _, to := range []string{
			"10.0.1.200:80", port6(six("10.0.1.200"), 80), port6(c.nodes[0].under, 8080), port6(c.nodes[0].under, 8443),
		} {
			for range 6 {
				if got, _ := ask(t, box, "tcp", to); got != want {
					t.Fatalf("the sandbox gets %s at %s, want %s", got, to, want)
				}
			}
		}
		for _, client := range slices.DeleteFunc(clients, netip.Addr.Is6) {
			got, _ := askFrom(t, c.outside, "tcp", port6(client, 0), port6(c.nodes[0].under, 8443))
			if got != c.taskOf(client) {
				t.Errorf("%s gets %s at a port on one address, want %s", client, got, c.taskOf(client))
			}
		}
		c.settled("at the end")
	})
}

func TestKernelIPVSAndNFTablesAgreeOnAffinity(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.IPVS)
	balancers := []Balancer{NewNFTables(nil), NewIPVS(ipvs.RoundRobin, nil)}
	c := newClusterOver(t, 2, func() (b Balancer) {
		b, balancers = balancers[0], balancers[1:]
		return b
	})
	c.bothFamilies()
	c.service("web", "10.0.1.200", web(model.PublishIngress)...)
	c.webTasks(0, 1, 1)
	c.choose(byClient)
	c.sticks(c.clients(6))
}

// keepIdleFlows keeps the kernel from forgetting a UDP flow after 30 s, which a step may take on a busy machine.
func keepIdleFlows(namespaces ...*kerneltest.NS) {
	const key = "net/netfilter/nf_conntrack_udp_timeout"
	for _, ns := range namespaces {
		ns.With(func(c *nl.Conn) error { return c.Sysctls([][2]string{{key, "3600"}, {key + "_stream", "3600"}}) })
	}
}

// New connections go to the nearest tasks. No change of the options ends a connection or moves a UDP flow.
func TestKernelConformancePreference(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.service("web", "10.0.1.200", web(model.PublishIngress)...)
		c.service("client", "10.0.1.201")
		box := c.task("client", "c1", 0, "app", "10.0.1.20")
		c.webTasks(0, 1)
		keepIdleFlows(box, c.nodes[0].host, c.nodes[0].fabricNS(), c.nodes[1].fabricNS())
		entry, local := port6(c.nodes[0].under, 8080), []string{model.PreferLocal}
		open, port := map[net.Conn]string{}, 20000
		for i, step := range []struct {
			spec model.ServiceSpec
			t1   model.DesiredState
			want string // empty: any
		}{
			{model.ServiceSpec{}, model.DesireRunning, ""},
			{model.ServiceSpec{Prefer: local}, model.DesireRunning, "t1"},
			{model.ServiceSpec{Prefer: local}, model.DesireDraining, "t2"},
			{model.ServiceSpec{Prefer: local, Affinity: model.AffinityClientIP}, model.DesireRunning, "t1"},
			{model.ServiceSpec{Balance: model.BalanceLeastConnections}, model.DesireRunning, ""},
			{byClient, model.DesireRunning, ""},
		} {
			c.desire("t1", step.t1)
			c.choose(step.spec)
			c.balance(0, "c1", box)
			for conn, want := range open {
				if got, _, err := say(conn); err != nil || got != want {
					t.Fatalf("step %d: %s %s had %s, and has %q: %v",
						i, conn.LocalAddr().Network(), conn.RemoteAddr(), want, got, err)
				}
			}
			for k := range 24 {
				from := []*kerneltest.NS{c.outside, box, box}[k%3]
				network, to := []string{"tcp", "udp"}[k%2], []string{entry, entry, "10.0.1.200:80"}[k%3]
				port++
				conn, err := dial(from, network, fmt.Sprint(":", port), to)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				if open[conn], _, err = say(conn); err != nil || step.want != "" && open[conn] != step.want {
					t.Fatalf("step %d: %s %s leads to %q, want %s: %v", i, network, to, open[conn], step.want, err)
				}
			}
			c.settled(fmt.Sprint("step ", i))
			if c.balance(0, "c1", box) != 0 {
				t.Errorf("step %d: a second pass over the virtual addresses changed something", i)
			}
		}
	})
}

// A task that comes late gets all new connections until it has as many as the other.
func TestKernelIPVSLeastConnectionsOfOneService(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.IPVS)
	c := newClusterOver(t, 1, func() Balancer { return NewIPVS(ipvs.RoundRobin, nil) })
	c.service("web", "10.0.1.200", web(model.PublishIngress)...)
	c.service("client", "10.0.1.201")
	box := c.task("client", "c1", 0, "app", "10.0.1.20")
	c.webTasks(0, 0)
	for _, step := range []struct {
		t2   model.DesiredState
		want string
	}{{model.DesireDraining, "t1"}, {model.DesireRunning, "t2"}} {
		c.desire("t2", step.t2)
		c.choose(model.ServiceSpec{Balance: model.BalanceLeastConnections})
		c.balance(0, "c1", box)
		ways := map[*kerneltest.NS]string{c.outside: port6(c.nodes[0].under, 8080), box: "10.0.1.200:80"}
		for from, to := range ways {
			for range 5 {
				conn, err := dial(from, "tcp", ":0", to)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				if got, _, err := say(conn); got != step.want {
					t.Fatalf("%s leads to %q, want %s: %v", to, got, step.want, err)
				}
			}
		}
	}
}

// Ports change, and the tables are changed without reading them. The result is the same as with reading.
func TestKernelStepsOverBalancing(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	kerneltest.Require(t, kerneltest.NFTables)
	r, cfg := rand.New(rand.NewPCG(1, 2)), Config{}.withDefaults()
	alone, beside := kerneltest.NewNamespace(t), kerneltest.NewNamespace(t)
	var nftCache tableCache[nftOnlyInput]
	var ipvsCache tableCache[fallbackTableInput]
	var services [3]ingress.Port
	ports := map[uint16]int{} // each with its service
	for step := range 24 {
		s, port := r.IntN(len(services)), uint16(r.IntN(5))
		ports[port] = s
		if r.IntN(4) == 0 {
			delete(ports, port)
		}
		if step < 6 || r.IntN(2) == 0 {
			p := ingress.Port{Service: model.ServiceID(fmt.Sprint(s)), Affinity: r.IntN(2) == 0}
			for i := range r.IntN(4) {
				a := netip.AddrFrom4([4]byte{10, 0, byte(s), byte(i)})
				p.Backends = append(p.Backends, ingress.Backend{Addr: a, Port: 80})
				p.Ranks = append(p.Ranks, ingress.Rank{Addr: a, Distance: r.IntN(2), Seed: uint64(i)})
			}
			services[s] = p
		}
		w := portTableInput{addrs: cfg.FabricAddrs}
		for _, port := range slices.Sorted(maps.Keys(ports)) {
			p := services[ports[port]]
			p.Published = 8000 + port
			w.ports = append(w.ports, p)
		}
		ipvsHasConns := step/4%2 == 1
		stepTo(t, alone, cfg, &nftCache, nftOnlyInput{w, ipvsHasConns}, trimNFTOnlyInputs, nftOnlyInput.tables)
		stepTo(t, beside, cfg, &ipvsCache, fallbackTableInput{w, false, ipvsHasConns}, trimFallbackInputs, fallbackTableInput.tables)
	}
}

func stepTo[T any](
	t *testing.T, ns *kerneltest.NS, cfg Config, cache *tableCache[T], want T, restrict func(a, b T) (T, T),
	build func(T) []nft.Table,
) {
	t.Helper()
	dry, p := plan.Dry(context.Background())
	err := nft.WithKept(ns.Path, cfg.Clocks, func(c *nft.Conn) error {
		if _, err := cache.ensure(context.Background(), c, want, restrict, build); err != nil {
			return err
		}
		_, err := c.Ensure(dry, &nft.Memo{}, build(want)...)
		return err
	})
	if lines := p.Lines(); err != nil || len(lines) > 0 {
		t.Fatalf("after the step to %v: %v, %v", want, lines[:min(5, len(lines))], err)
	}
}

// The buckets of a service are not built again if another service changes.
func TestUnchangedAffinityIsLeftOut(t *testing.T) {
	was := []ingress.Port{{Service: "a", Published: 1, Affinity: true}, {Service: "b", Published: 2}}
	a, b := trimEqualPorts(was, was[:1])
	if slices.ContainsFunc(slices.Concat(a, b), isSticky) {
		t.Errorf("left are %v and %v", a, b)
	}
}
