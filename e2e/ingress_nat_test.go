package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// Two of three managers are behind NAT, and the gateway of n1 does not send its packets back to it.
func TestE2EBehindNAT(t *testing.T) {
	long(t)
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, NAT: []string{"n1", "n2"}, NoCluster: true}), t}
	c.sh("n1", "ip rule add to 192.0.2.1 ipproto tcp blackhole")
	for _, n := range three {
		c.startDaemon(n)
	}
	r, err := c.Run(t.Context(), "n1", "swarmnet", "cluster", "init")
	if err != nil || r.Code != 0 || !strings.Contains(r.Stderr, "NAT must forward 192.0.2.1 to 172.31.0.1") {
		t.Fatalf("cluster init: %+v %v", r, err)
	}
	token := c.must("n1", "cluster", "join-token", "-q", "manager")
	c.must("n2", "cluster", "join", "--token", token, "192.0.2.1")
	c.must("n3", "cluster", "join", "--token", token, "192.0.2.1")
	c.succeeds(c.WaitFormed(t.Context(), 3, 3, labtest.Patience(3*time.Minute)))
	c.createWeb()
	works := func() {
		t.Helper()
		c.agree(three...)
		for _, n := range three {
			labtest.Eventually(t, "all tasks to answer through "+n, func() error {
				return answeredBy(c.must(lab.Outside, "probe", "ask", "--count", "40", web(n)), 3)
			})
			c.sees(lab.Outside, lab.Addr(lab.Outside), 6, web(n))
		}
	}
	works()
	c.sees("n2", lab.Addr("n2"), 6, web("n2"))
	c.diagnoses("n2", 0, "nat ok .* 172.31.0.2 at the public address 192.0.2.2", "path-mtu ok", "node ok n3")
	c.printsSoon("192.0.2.1 to 172.31.0.1", "cluster", "info", "--format", "{{.NAT}}")
	if wireguard.Implementation() != "" {
		c.must("n1", "cluster", "update", "--encrypt-all")
		c.diagnoses("n3", 0, "node ok n1 .*51820/udp", "node ok n2 .*51820/udp")
		works()
	}
}

// A mistyped address is refused if it cannot be one of NAT. Otherwise doctor finds it.
func TestE2EMistypedAddress(t *testing.T) {
	long(t)
	t.Parallel()
	c := hosts(t, 2)
	for addr, why := range map[string]string{
		"192.0.2.99":  "which is 192.0.2.1/24 on that network",
		"203.0.113.1": "no route",
		"eth7":        "names no interface",
		"lo":          "interface lo has no address",
	} {
		c.refused("n1", 1, []string{why}, "cluster", "init", "--advertise-addr", addr)
	}
	c.printsSoon("192.0.2.1:4747", "cluster", "init", "--advertise-addr", "eth0:4747")
	for _, n := range []string{"n1", "n2"} {
		c.sh(n, "ip route add default via 192.0.2.254")
	}
	token := c.must("n1", "cluster", "join-token", "-q", "worker")
	c.must("n2", "cluster", "join", "--token", token, "--advertise-addr", "203.0.113.2", "192.0.2.1")
	c.diagnoses("n2", 1, "nat wrong 203.0.113.2 is not on any interface of this host.* mistyped")

	c.stopDaemon("n2")
	_ = c.Start(t.Context(), "n2", "--advertise-addr", "192.0.2.99") // it may open its socket before it ends
	labtest.Eventually(t, "a daemon with a neighbour's address to end", func() error {
		nodes, err := c.Nodes()
		log, _ := os.ReadFile(c.Log("n2"))
		if err != nil || nodes[1].Daemon.PID != 0 || !strings.Contains(string(log), "correct --advertise-addr") {
			return fmt.Errorf("%+v, %v: %s", nodes, err, log)
		}
		return nil
	})
	c.startDaemon("n2", "--advertise-addr", "eth0")
	c.diagnoses("n2", 0, "node ok n1")
}

// TestE2EMainCasesOnOtherHosts runs the main cases behind NAT, and on hosts that masquerade all packets.
func TestE2EMainCasesOnOtherHosts(t *testing.T) {
	slow(t)
	for _, words := range []string{"nat", "nat,encrypted", "iptables", "nft"} {
		t.Run(words, func(t *testing.T) {
			if words == "nat,encrypted" && wireguard.Implementation() == "" {
				t.Skip("neither WireGuard nor /dev/net/tun is available")
			}
			if !strings.HasPrefix(words, "nat") {
				testenv.NeedsPrograms(t, words)
			}
			cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.v", "-test.run", mainCases)
			cmd.Env = append(os.Environ(), "SWARMNET_BIN="+binary, labtest.HostsEnv+"="+words)
			out, err := cmd.CombinedOutput()
			changed := strings.Contains(string(out), labtest.HostsEnv)
			if err != nil || !changed || strings.Contains(string(out), "--- SKIP") {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
