package kernel

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

// makeCluster is newCluster with one of the balancers.
type makeCluster func(t *testing.T, nodes int) *cluster

// overBalancers runs a test with each balancer that the kernel supports. The behaviour must be the same.
func overBalancers(t *testing.T, test func(t *testing.T, newCluster makeCluster)) {
	testenv.Heavy(t) // each such test builds the namespaces of several nodes
	for _, b := range []struct {
		name  string
		needs kerneltest.Feature
		make  func() Balancer
	}{
		{"nftables", kerneltest.NFTables, func() Balancer { return NewNFTables(nil) }},
		{"ipvs", kerneltest.IPVS, func() Balancer { return NewIPVS(ipvs.RoundRobin, nil) }},
	} {
		t.Run(b.name, func(t *testing.T) {
			kerneltest.Require(t, b.needs)
			test(t, func(t *testing.T, n int) *cluster { return newClusterOver(t, n, b.make) })
		})
	}
}

// overReturnPaths runs a test with each combination of balancer and return path that the kernel supports.
func overReturnPaths(t *testing.T, test func(t *testing.T, newCluster makeCluster)) {
	for name, by := range map[string]ReturnPath{"by MAC": ReturnByMAC, "by route": ReturnByRoute} {
		t.Run(name, func(t *testing.T) {
			if by == ReturnByMAC && probedReturnPath() != by {
				t.Skip("this kernel lets no user namespace write Ethernet headers")
			}
			overBalancers(t, func(t *testing.T, newCluster makeCluster) {
				test(t, func(t *testing.T, n int) *cluster {
					c := newCluster(t, n)
					c.returnBy(by)
					return c
				})
			})
		})
	}
}

// returnBy restarts the meshes of all nodes with another return path.
func (c *cluster) returnBy(by ReturnPath) {
	for _, n := range c.nodes {
		n.mesh.Close()
		cfg := n.mesh.cfg
		cfg.ReturnPath = by
		n.mesh = NewMeshApplier(cfg)
		c.t.Cleanup(func() { n.mesh.Close() })
	}
}

// desire changes the desired state of a task.
func (c *cluster) desire(id model.TaskID, d model.DesiredState) {
	ep := c.set.Endpoints[model.EndpointID(id)]
	ep.Desired = d
	c.set.Endpoints[ep.ID] = ep
}

// nodeIs changes the state of a node.
func (c *cluster) nodeIs(on int, s model.NodeState) {
	n := c.set.Nodes[c.nodes[on].id]
	n.Status.State = s
	c.set.Nodes[n.ID] = n
}

// settled checks that another pass changes nothing on any node.
func (c *cluster) settled(when string) {
	c.t.Helper()
	for _, n := range c.nodes {
		if changes := n.reconcile(); changes != 0 {
			c.t.Errorf("%s, %s: a second pass changed %d things", when, n.id, changes)
		}
	}
}

// Published ports and virtual addresses work over IPv6 as over IPv4, and the tasks see the client's address.
func TestKernelConformanceIPv6(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.bothFamilies()
		c.service("web", "10.0.1.200", web(model.PublishIngress)...)
		s := c.set.Services["web"]
		s.VIPs = append(s.VIPs, model.VIP{Network: "app", Addr: netip.MustParseAddr("fd00:1::c8")})
		c.set.Services["web"] = s
		c.service("idle", "fd00:1::c9")
		caller := c.task("web", "t1", 0, "app", "10.0.1.11")
		serve(t, caller, "t1", 80)
		serve(t, c.task("web", "t2", 1, "app", "10.0.1.12"), "t2", 80)
		c.balance(0, "t1", caller)
		for _, network := range []string{"tcp", "udp"} {
			for _, way := range []struct {
				from *kerneltest.NS
				to   string
				as   string
			}{
				{c.outside, c.nodes[0].entry6(8080), outsideAddr6},
				{c.outside, c.nodes[1].entry6(8080), outsideAddr6},
				{c.outside, c.nodes[0].under.String() + ":8080", outsideAddr},
				{caller, "[fd00:1::c8]:80", "fd00:1::b"},
				{caller, "10.0.1.200:80", "10.0.1.11"},
			} {
				answered := map[string]bool{}
				for range 40 {
					name, saw := ask(t, way.from, network, way.to)
					answered[name] = true
					if saw.Addr().String() != way.as {
						t.Fatalf("%s %s: %s saw %s, want %s", network, way.to, name, saw, way.as)
					}
				}
				if len(answered) != 2 {
					t.Errorf("%s %s: answered %v, want both", network, way.to, answered)
				}
			}
			refused(t, caller, network, "[fd00:1::c9]:80")
		}
		c.settled("at the end")
	})
}

// body returns n pseudo-random octets.
func body(n uint64) io.Reader {
	return io.LimitReader(rand.NewChaCha8([32]byte{byte(n)}), int64(n))
}

// serveBodies reads two lengths of 8 octets each, then a body of the first length. It replies with the digest of that
// body and a body of the second length.
func serveBodies(t *testing.T, ns *kerneltest.NS, port int) {
	t.Helper()
	var ln net.Listener
	ns.Do(func() (err error) { ln, err = net.Listen("tcp4", fmt.Sprintf(":%d", port)); return err })
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				var size [2]uint64
				if binary.Read(c, binary.BigEndian, &size) != nil {
					return
				}
				if sum, err := digestOf(io.LimitReader(c, int64(size[0]))); err == nil {
					_, _ = io.Copy(c, io.MultiReader(bytes.NewReader(sum), body(size[1])))
				}
			}()
		}
	}()
}

func digestOf(r io.Reader) ([]byte, error) {
	h := sha256.New()
	_, err := io.Copy(h, r)
	return h.Sum(nil), err
}

// Bodies of 8 octets and of 100 MB arrive intact, through a published port and through a virtual address. The large
// body is sent in one direction for each, because the tests also run on emulated machines.
func TestKernelConformanceBodies(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.service("web", "10.0.1.200", model.PortSpec{Protocol: model.TCP, Published: 8080, Target: 80, Mode: model.PublishIngress})
		serveBodies(t, c.task("web", "t1", 1, "app", "10.0.1.11"), 80)
		c.service("client", "10.0.1.201")
		caller := c.task("client", "c1", 0, "app", "10.0.1.12")
		c.balance(0, "c1", caller)
		mesh, vip := c.nodes[0].under.String()+":8080", "10.0.1.200:80"
		exchange := func(from *kerneltest.NS, to string, up, down uint64) {
			begun := time.Now()
			conn, err := dial(from, "tcp", ":0", to)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(5 * time.Minute))
			if err := binary.Write(conn, binary.BigEndian, [2]uint64{up, down}); err != nil {
				t.Fatal(err)
			}
			if _, err := io.Copy(conn, body(up)); err != nil {
				t.Fatalf("%s, %d octets there: %v", to, up, err)
			}
			sent, _ := digestOf(body(up))
			arrived := make([]byte, len(sent))
			if _, err := io.ReadFull(conn, arrived); err != nil || !bytes.Equal(arrived, sent) {
				t.Fatalf("%s, %d octets there: others arrived: %v", to, up, err)
			}
			want, _ := digestOf(body(down))
			if got, err := digestOf(conn); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s, %d octets back: others arrived: %v", to, down, err)
			}
			t.Logf("%s: %d octets there and %d back in %v", to, up, down, time.Since(begun).Round(time.Millisecond))
		}
		exchange(c.outside, mesh, 8, 8)
		exchange(caller, vip, 8, 8)
		exchange(c.outside, mesh, 8, 100e6)
		exchange(caller, vip, 100e6, 8)
	})
}

// If a task is lost, UDP clients move to another task at once. TCP connections stay, because the node may return.
func TestKernelConformanceLostTask(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.service("web", "10.0.1.200", web(model.PublishIngress)...)
		caller := c.task("web", "t1", 0, "app", "10.0.1.11")
		serve(t, caller, "t1", 80)
		serve(t, c.task("web", "t2", 1, "app", "10.0.1.12"), "t2", 80)
		c.balance(0, "t1", caller)
		type flow struct {
			net.Conn
			by string
		}
		var flows []flow // to the task that will be lost
		for _, by := range []struct {
			from *kerneltest.NS
			to   string
		}{{c.outside, c.nodes[0].under.String() + ":8080"}, {caller, "10.0.1.200:80"}} {
			for _, network := range []string{"tcp", "udp"} {
				for try := 0; ; try++ {
					conn, err := dial(by.from, network, ":0", by.to)
					if err != nil {
						t.Fatal(err)
					}
					defer conn.Close()
					name, _, err := say(conn)
					if err != nil {
						t.Fatal(err)
					}
					if name == "t2" {
						flows = append(flows, flow{conn, network + " " + by.to})
						break
					}
					if try == 100 {
						t.Fatalf("%s %s never leads to t2", network, by.to)
					}
				}
			}
		}
		c.nodeIs(1, model.NodeDown)
		c.nodes[0].reconcile()
		c.balance(0, "t1", caller)
		for _, f := range flows {
			want := "t2"
			if f.LocalAddr().Network() == "udp" {
				want = "t1"
			}
			if name, _, err := say(f); err != nil || name != want {
				t.Errorf("%s: %q answered, want %s: %v", f.by, name, want, err)
			}
		}
		for range 20 {
			for _, network := range []string{"tcp", "udp"} {
				if name, _ := ask(t, c.outside, network, c.nodes[0].under.String()+":8080"); name == "t2" {
					t.Fatalf("%s: a lost task was given a new connection", network)
				}
			}
		}
		if c.nodes[0].reconcile() != 0 || c.balance(0, "t1", caller) != 0 {
			t.Error("a second pass changed something")
		}
		c.nodeIs(1, model.NodeReady)
		c.nodes[0].reconcile()
		answered := map[string]bool{}
		for range 40 {
			name, _ := ask(t, c.outside, "tcp", c.nodes[0].under.String()+":8080")
			answered[name] = true
		}
		if !answered["t2"] {
			t.Error("the task is back and gets no connection")
		}
	})
}

// During all changes, new connections reach exactly the tasks that accept them, and established connections stay with
// their task.
func TestKernelConformanceTransitions(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.service("web", "10.0.1.200", web(model.PublishIngress)...)
		c.service("client", "10.0.1.201")
		caller := c.task("client", "c1", 0, "app", "10.0.1.20")
		all := []model.TaskID{"t1", "t2", "t3"}
		for i, id := range all {
			serve(t, c.task("web", id, i%2, "app", fmt.Sprintf("10.0.1.1%d", i)), string(id), 80)
		}
		ways := []struct {
			from *kerneltest.NS
			to   string
		}{{c.outside, c.nodes[0].under.String() + ":8080"}, {c.outside, c.nodes[1].under.String() + ":8080"}, {caller, "10.0.1.200:80"}}
		type held struct {
			net.Conn
			task string
		}
		var established []held
		port := 20000 // below the kernel's ephemeral ports
		for _, open := range [][]model.TaskID{{"t1", "t2", "t3"}, {"t1"}, {"t2", "t3"}, {}, {"t3"}, {"t1", "t2"}, {"t1", "t2", "t3"}} {
			for _, id := range all {
				c.desire(id, model.DesireDraining)
				if slices.Contains(open, id) {
					c.desire(id, model.DesireRunning)
				}
			}
			c.apply()
			c.balance(0, "c1", caller)
			for _, h := range established {
				if name, _, err := say(h); err != nil || name != h.task {
					t.Fatalf("open %v: a connection to %s was answered by %q: %v", open, h.task, name, err)
				}
			}
			for _, way := range ways {
				for _, network := range []string{"tcp", "udp"} {
					if len(open) == 0 {
						refused(t, way.from, network, way.to)
						continue
					}
					answered := map[model.TaskID]bool{}
					for range 40 {
						from := ":0"
						if network == "udp" {
							port++
							from = fmt.Sprintf(":%d", port)
						}
						name, _ := askFrom(t, way.from, network, from, way.to)
						answered[model.TaskID(name)] = true
						if !slices.Contains(open, model.TaskID(name)) {
							t.Fatalf("open %v, %s %s: %s answered", open, network, way.to, name)
						}
					}
					if len(answered) != len(open) {
						t.Errorf("open %v, %s %s: only %v answered", open, network, way.to, answered)
					}
				}
				if len(open) > 0 {
					conn, err := dial(way.from, "tcp", ":0", way.to)
					if err != nil {
						t.Fatal(err)
					}
					defer conn.Close()
					name, _, err := say(conn)
					if err != nil {
						t.Fatal(err)
					}
					established = append(established, held{conn, name})
				}
			}
			c.settled(fmt.Sprintf("open %v", open))
			if c.balance(0, "c1", caller) != 0 {
				t.Errorf("open %v: a second pass over the virtual addresses changed something", open)
			}
		}
	})
}
