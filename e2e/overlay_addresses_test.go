package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// readdress gives a node's host another address while its daemon is stopped.
func (c cluster) readdress(node, addr string) {
	c.t.Helper()
	for _, args := range [][]string{{"flush", "dev", "eth0", "scope", "global"}, {"add", addr + "/24", "dev", "eth0"}} {
		if r, err := c.Run(c.t.Context(), node, append([]string{"ip", "addr"}, args...)...); err != nil || r.Code != 0 {
			c.t.Fatalf("ip addr on %s: %v %+v", node, err, r)
		}
	}
}

// know waits until every node is ready and known at its address, and its published port answers there.
func (c cluster) know(addrs map[string]string) {
	c.t.Helper()
	labtest.Eventually(c.t, "the nodes to be ready at their new addresses", func() error {
		for node, addr := range addrs {
			out, err := c.Swarmnet(c.t.Context(), "n1", "node", "inspect", node, "--format", "{{.Status.State}} {{.Description.APIAddr}} {{.Description.VTEP}} {{with .ManagerStatus}}{{.Addr}}{{end}}")
			if err != nil {
				return err
			}
			want := fmt.Sprintf("ready %s:4747 %s", addr, addr)
			if got := strings.TrimSpace(out); !strings.HasPrefix(strings.ToLower(got), want) || strings.Count(got, addr) != 3 && node != "n4" {
				return fmt.Errorf("%s: %q", node, got)
			}
		}
		return nil
	})
	for _, addr := range addrs {
		c.answers("http://" + addr + ":8080")
	}
}

// Hosts get new addresses: a manager and a worker while the others are up, then all at the same time.
func TestE2ENewAddresses(t *testing.T) {
	long(t)
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Workers: 1}), t}
	c.must("n1", "service", "create", "--name", "web", "--mode", "global", "--publish", "8080:80", "--", "swarmnet", "whoami")
	addrs := map[string]string{"n1": "192.0.2.101", "n2": "192.0.2.2", "n3": "192.0.2.3", "n4": "192.0.2.104"}
	for _, n := range []string{"n1", "n4"} {
		c.stopDaemon(n)
		c.readdress(n, addrs[n])
		c.startDaemon(n, "--advertise-addr", addrs[n], "--data-path-addr", addrs[n])
	}
	c.know(addrs)

	addrs = map[string]string{"n1": "192.0.2.111", "n2": "192.0.2.112", "n3": "192.0.2.113", "n4": "192.0.2.114"}
	for n := range addrs {
		c.stopDaemon(n)
		c.readdress(n, addrs[n])
	}
	for n, addr := range addrs {
		c.startDaemon(n, "--advertise-addr", addr, "--data-path-addr", addr, "--manager-addr", addrs["n2"])
	}
	c.know(addrs)
}

// The only manager goes on at a new address, and so do its tasks.
func TestE2ENewAddressOfTheOnlyManager(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}
	c.must("n1", "service", "create", "--name", "web", "--publish", "8080:80", "--", "swarmnet", "whoami")
	c.stopDaemon("n1")
	c.readdress("n1", "192.0.2.101")
	c.startDaemon("n1", "--advertise-addr", "192.0.2.101", "--data-path-addr", "192.0.2.101")
	c.know(map[string]string{"n1": "192.0.2.101"})
	labtest.Eventually(t, "a certificate with the new address", func() error {
		b, err := os.ReadFile(filepath.Join(c.Dir(), "n1", "data", "identity", "node.crt"))
		if err != nil {
			return err
		}
		block, _ := pem.Decode(b)
		if block == nil {
			return fmt.Errorf("no certificate: %q", b)
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return err
		}
		if cert.VerifyHostname(lab.Addr("n1").String()) == nil {
			return fmt.Errorf("it still names the old address: %v", cert.IPAddresses)
		}
		return cert.VerifyHostname("192.0.2.101")
	})
	c.must("n1", "service", "create", "--name", "next", "--", "sleep", "1000")
}

// swap gives hosts each other's addresses while no daemon runs. They also have a second interface, like a node with
// pods, and their daemons are told no address.
func (c cluster) swap(addrs map[string]string) {
	c.t.Helper()
	for n := range addrs {
		c.succeeds(c.Stop(n, true))
	}
	for n, addr := range addrs {
		c.readdress(n, addr)
		c.sh(n, "ip link add pods up type bridge; ip addr add 198.51.100.1/24 dev pods")
	}
	for n := range addrs {
		c.startDaemon(n, "--advertise-addr=")
	}
}

// No manager has an address at which the others remember it. Then a host gets a new lease while its daemon runs.
func TestE2ESwappedAddresses(t *testing.T) {
	long(t)
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Workers: 1}), t}
	c.must("n1", "service", "create", "--name", "web", "--mode", "global", "-p", "8080:80", "--", "swarmnet", "whoami")
	addrs := map[string]string{"n1": "192.0.2.2", "n2": "192.0.2.3", "n3": "192.0.2.4", "n4": "192.0.2.1"}
	c.swap(addrs)
	c.know(addrs)

	addrs["n2"] = "192.0.2.102"
	c.readdress("n2", addrs["n2"])
	c.know(addrs)
	labtest.Eventually(t, "all tasks to answer at the new address", func() error {
		return answeredBy(c.must(lab.Outside, "probe", "ask", "--count", "60", "http://192.0.2.102:8080"), 4)
	})
}

func TestE2EOnlyManagerHasAWorkersAddress(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}
	c.must("n1", "service", "create", "--name", "web", "--mode", "global", "--", "sleep", "1000")
	c.swap(map[string]string{"n1": "192.0.2.2", "n2": "192.0.2.1"})
	c.printsSoon("ready 192.0.2.1", "node", "inspect", "n2",
		"--format", "{{lower (print .Status.State)}} {{.Description.VTEP}}")
}

// A daemon starts before DHCP, on a host with a bridge for guests or with IPv6. The lease then brings a new address.
func TestE2ELateLeaseWithANewAddress(t *testing.T) {
	long(t)
	t.Parallel()
	for name, first := range map[string]string{"this version": binary, "the release": releasedProgram(t, "SWARMNET_RELEASE")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := managerWithWorkers(t, 2)
			c.must("n1", "service", "create", "--name", "web", "-p", "8080:80", "--constraint", "node.hostname==n1",
				"--", "swarmnet", "whoami")
			otherAddr := map[string]string{
				"n2": "ip link add virbr0 up type bridge; ip addr add 198.51.100.1/24 dev virbr0",
				"n3": "ip addr add 2001:db8::3/64 dev eth0 nodad",
			}
			const noFlag = "--advertise-addr="
			for n, script := range otherAddr {
				c.stopDaemon(n)
				c.startDaemon(n, noFlag)
				c.mustSoon(n, "ps") // it has saved its record
				c.succeeds(c.Stop(n, true))
				c.sh(n, "ip addr flush dev eth0 scope global; "+script)
				c.succeeds(c.StartVersion(t.Context(), n, first, noFlag))
				c.mustSoon(n, "ps") // it has chosen its address
				c.sh(n, "ip addr add 192.0.2.10"+n[1:]+"/24 dev eth0")
				if first != binary {
					c.succeeds(c.Stop(n, true))
					c.startDaemon(n, noFlag)
				}
			}
			for n := range otherAddr {
				addr := "192.0.2.10" + n[1:]
				c.printsSoon("ready "+addr, "node", "inspect", n,
					"--format", "{{lower (print .Status.State)}} {{.Description.VTEP}}")
				c.answers("http://" + addr + ":8080")
			}
		})
	}
}
