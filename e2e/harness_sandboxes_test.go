package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// boxRow is the output of inspect for a sandbox.
type boxRow struct {
	ID, State string
	Restarts  int
	Status    struct{ PID, ExitCode int }
	Endpoints []struct{ Addrs []string }
}

func (c cluster) inspectBox(node, name string) boxRow {
	c.t.Helper()
	return decode[[]boxRow](c.t, c.must(node, "inspect", name))[0]
}

// printsSoon waits until the output of a swarmnet command on n1 contains want.
func (c cluster) printsSoon(want string, args ...string) {
	c.t.Helper()
	labtest.Eventually(c.t, fmt.Sprintf("%v to print %q", args, want), func() error {
		if out, err := c.Swarmnet(c.t.Context(), "n1", args...); !strings.Contains(out, want) {
			return fmt.Errorf("it prints %q, %v", out, err)
		}
		return nil
	})
}

// box creates a sandbox on n1 that runs sleep.
func (c cluster) box(name string, flags ...string) {
	c.t.Helper()
	c.must("n1", append(append([]string{"run", "-d", "--name", name}, flags...), "--", "sleep", "100000")...)
}

// nameserver runs a name server on a node until the test ends.
func (c cluster) nameserver(node string, records ...string) *nameserver {
	c.t.Helper()
	n := &nameserver{c: c, node: node}
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.t.Context()))
	var wg sync.WaitGroup
	wg.Go(func() {
		c.RunTo(ctx, n, n, lab.Command{Node: node, Argv: append([]string{"swarmnet", "probe", "nameserver"}, records...)}) //nolint:errcheck // it ends with the test
	})
	c.t.Cleanup(func() { cancel(); wg.Wait() })
	labtest.Eventually(c.t, "the name server on "+node, func() error {
		r := decode[probe.Resolved](c.t, c.must(node, "probe", "dns", "--server", "127.0.0.1:53", "ready.example"))
		if r.Err != "" {
			return fmt.Errorf("%s", r.Err)
		}
		return nil
	})
	return n
}

// nameserver records the queries that it gets.
type nameserver struct {
	c    cluster
	node string
	mu   sync.Mutex
	text string
	told int // how often asked was called
}

func web80(node string, port int) string { return fmt.Sprintf("http://%s:%d", lab.Addr(node), port) }

// on returns c for a subtest, so that the helper methods report failures there.
func (c cluster) on(t *testing.T) cluster { return cluster{c.Lab, t} }

// rm removes services. Their names and ports are free at once. Their tasks end a moment later.
func (c cluster) rm(services ...string) {
	c.t.Helper()
	c.must("n1", append([]string{"service", "rm"}, services...)...)
}

// spread waits until this number of tasks of a service runs, and right accepts the number of those on n3.
func (c cluster) spread(service string, tasks int, right func(onN3 int) bool) {
	c.t.Helper()
	labtest.Eventually(c.t, fmt.Sprintf("%d tasks of %s in their places", tasks, service), func() error {
		running, onN3 := c.runningTasks("n1", service), 0
		for _, r := range running {
			if r.Node == "n3" {
				onN3++
			}
		}
		if len(running) != tasks || !right(onN3) {
			return fmt.Errorf("%d run, %d of them on n3", len(running), onN3)
		}
		return nil
	})
}

// at6 formats an IPv6 address with a port.
func at6(addr netip.Addr, port uint16) string { return netip.AddrPortFrom(addr, port).String() }
