package kernel

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

// onOneCPU pins the test and the kernel's work for its packets to one processor. There the kernel reuses the memory
// that was freed last.
func onOneCPU(t *testing.T) {
	t.Helper()
	runtime.LockOSThread()
	var all, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		t.Fatal(err)
	}
	for cpu := 0; one.Count() == 0; cpu++ {
		if all.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	if err := unix.SchedSetaffinity(0, &one); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.SchedSetaffinity(0, &all); err != nil {
			t.Error(err)
		}
		runtime.UnlockOSThread()
	})
}

// The conntrack entries of a removed task are deleted while clients reconnect from the same ports and reach another
// task. The kernel may store the new entries in the memory of the old ones, with the same ids. They must not be
// deleted by mistake.
func TestKernelConformanceDeletingFlowsKeepsNewConnections(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 1)
		c.service("web", "10.0.1.200", model.PortSpec{Protocol: model.TCP, Published: 8080, Target: 80, Mode: model.PublishIngress})
		first, entry := c.task("web", "first", 0, "app", "10.0.1.11"), c.nodes[0]
		listen := func(ns *kerneltest.NS) (l net.Listener) {
			ns.Do(func() (err error) { l, err = net.Listen("tcp4", ":80"); return err })
			t.Cleanup(func() { l.Close() })
			return l
		}
		onOneCPU(t)
		const clients = 16
		open := func(l net.Listener, port int) (client, server net.Conn) {
			client, err := dial(c.outside, "tcp", fmt.Sprintf(":%d", port), entry.under.String()+":8080")
			if err != nil {
				t.Fatal(err)
			}
			if server, err = l.Accept(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { client.Close(); server.Close() })
			return client, server
		}
		l := listen(first)
		for i := range clients { // the task closes first, so that the client's ports are free at once
			client, server := open(l, 40000+i)
			server.Close()
			if n, err := client.Read(make([]byte, 1)); n != 0 || err == nil {
				t.Fatal(n, err)
			}
			client.Close()
		}
		second := c.task("web", "second", 0, "app", "10.0.1.12")
		l = listen(second)
		c.remove("first")
		inside, _ := assignAliases(entry.wanted().Ports)
		if _, err := entry.mesh.cfg.Balancer.Ports(context.Background(), entry.fabric.Path(), entry.mesh.cfg.FabricAddrs, inside); err != nil {
			t.Fatal(err)
		}
		var clientSides, serverSides []net.Conn
		stale := staleFabricFilter(entry.mesh.cfg, entry.wanted())
		if _, err := deleteFlows(entry.fabric.Path(), func(f nl.Flow) bool {
			if !stale(f) {
				return false
			}
			client, server := open(l, int(f.Src.Port()))
			clientSides, serverSides = append(clientSides, client), append(serverSides, server)
			return true
		}); err != nil {
			t.Fatal(err)
		}
		// After the removal of a destination, IPVS deletes the entries of its connections itself, a moment later.
		if _, byIPVS := entry.mesh.cfg.Balancer.(*IPVS); !byIPVS && len(clientSides) != clients {
			t.Fatalf("%d flows led to the task that is gone, want %d", len(clientSides), clients)
		}
		for i, server := range serverSides { // only the server sends, because a packet from the client would create a new entry
			client := clientSides[i]
			_, err := server.Write([]byte("!"))
			if err == nil {
				err = client.SetDeadline(time.Now().Add(patience))
			}
			if err == nil {
				_, err = client.Read(make([]byte, 1))
			}
			if err != nil {
				t.Errorf("the answer to the client at %s does not arrive: its connection's flow has been deleted: %v", client.LocalAddr(), err)
			}
		}
	})
}
