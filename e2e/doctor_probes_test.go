package e2e

import (
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// managerAndWorker returns a cluster of two nodes. Each has a task of the service web, which publishes port 8080.
func managerAndWorker(t *testing.T) cluster {
	t.Helper()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "app")
	c.must("n1", "service", "create", "--name", "web", "--mode", "global", "--network", "app", "-p", "8080:80",
		"--", "swarmnet", "whoami")
	return c
}

// With ufw's defaults on one node, doctor names the policy on both nodes, and its cures work as typed.
func TestE2EDoctorBesideUFW(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "ufw")
	c := managerAndWorker(t)
	c.sh("n2", "cp -a /etc/ufw /run/ufw; mount --bind /run/ufw /etc/ufw; ufw --force enable")
	c.diagnoses("n1", 1,
		"node wrong n2 .*4789/udp.*7946/tcp.*the policy of chain INPUT .* on n2 fix: on n2: `ufw allow 4789/udp")
	c.typeCures("n2", "node-ports", c.diagnoses("n2", 1, "node-ports wrong probes from n1 do not .*7946/tcp",
		"node-ports wrong the policy of chain INPUT .*4789/udp"))
	c.diagnoses("n2", 0, "node-ports ok probes from n1 reach this node on 4789/udp .*7946/tcp .*7946/udp")
}

// Probes find rules that depend on addresses, and that close only one direction.
func TestE2EDoctorProbes(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "iptables")
	c := managerAndWorker(t)
	c.diagnoses("n1", 0, "node ok n2 .* answers on 4789/udp .*7946/tcp .*7946/udp",
		"node-ports ok probes from n2 .*4747/tcp", "firewall ok .*reaches n2")
	c.awaitOutput("n1", "swarmnet doctor --local", "n2 reaches a published port")
	c.sh("n2", `iptables -A INPUT -i lo -j ACCEPT
		iptables -A INPUT -s 192.0.2.1 -p tcp --dport 7946 -j DROP
		iptables -A FORWARD -d 192.0.2.1 -j REJECT`)
	got := c.diagnoses("n2", 1, "node ok n1", "node-ports wrong probes from n1 .*7946/tcp.*rule 2 of chain INPUT",
		"firewall wrong .*the host reaches n1.*rule 1 of chain FORWARD", "firewall note .*from n1: 8080/tcp")
	c.typeCures("n2", "node-ports", got)
	c.typeCures("n2", "firewall", got)
	c.diagnoses("n2", 0, "n1 reaches a published port")
}

// If the daemon must leave iptables-legacy alone, a policy there that drops forwarded packets is a fault.
func TestE2EDoctorBesideLegacyIPTables(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "iptables-legacy")
	c := hosts(t, 1, "--host-firewall", "off")
	c.box("box")
	if r, err := c.Run(t.Context(), "n1", "iptables-legacy", "-P", "FORWARD", "DROP"); err != nil || r.Code != 0 {
		t.Skipf("needs a kernel with iptables-legacy: %v %s", err, r.Stderr)
	}
	c.typeCures("n1", "firewall", c.diagnoses("n1", 1, "firewall wrong .*its policy is drop.*iptables-legacy -I"))
	c.diagnoses("n1", 0, "firewall ok")
}

// Without gossip, all tasks stay in names and balancers. A node that really fails is still noticed, even without
// managers.
func TestE2EGossipPortClosed(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "iptables")
	c := managerAndWorker(t)
	c.box("box", "--network", "app")
	for _, n := range []string{"n1", "n2"} {
		c.sh(n, "for p in tcp udp; do iptables -A INPUT -p $p --dport 7946 -j DROP; done")
	}
	labtest.Eventually(t, "node ls to warn of both nodes", func() error {
		out := c.sh("n1", "swarmnet node ls 2>&1")
		if !regexp.MustCompile(`gossip is cut off on "n.", "n."`).MatchString(out) {
			return errors.New(out)
		}
		return nil
	})
	c.diagnoses("n1", 1, "node wrong n1 .*7946/tcp.*7946/udp.*rule 2", "node wrong n2 .*7946/tcp.*7946/udp.*rule 2")
	c.diagnoses("n2", 1, "gossip wrong gossip with n1 is blocked")
	if got := c.resolve("box", "tasks.web").Answers; len(got) != 2 {
		t.Errorf("tasks.web is %v", got)
	}
	for _, n := range []string{"n1", "n2"} {
		if tasks, _ := tally(t, c.askAll(40, web(n))); len(tasks) != 2 {
			t.Errorf("%s balances to %v", n, tasks)
		}
	}
	if err := c.Kill("n1"); err != nil {
		t.Fatal(err)
	}
	labtest.Eventually(t, "n2 to use only its own task", func() error {
		for range 20 {
			if r := c.askWithin(time.Second, 1, web("n2"))[0]; r.Err != "" {
				return errors.New(r.Err)
			}
		}
		return nil
	})
}

// Settings that the daemon changes with its first network are no faults before that.
func TestE2EDoctorOnFreshHost(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "iptables")
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, NoCluster: true}), t}
	c.sysctl("n1", "net/ipv4/ip_forward", "0")
	c.sh("n1", "iptables -P FORWARD DROP; iptables -A INPUT -p udp -j DROP")
	for _, f := range c.diagnoses("n1", 1, "daemon wrong .*fix: start it as root: `swarmnet daemon`") {
		if f.Verdict == "wrong" && f.Check != "daemon" {
			t.Errorf("%+v", f)
		}
	}
	if err := c.Start(t.Context(), "n1"); err != nil {
		t.Fatal(err)
	}
	c.diagnoses("n1", 0, "node-ports note rule 1 of chain INPUT .*4789/udp")
	c.box("box")
	c.diagnoses("n1", 0, "forwards IPv4 only for containers", "the daemon maintains an accept rule")
}

// If the kernel refuses a change, diff and doctor name the object and the reason.
func TestE2ERefusalIsExplained(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "nft")
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}
	c.agree("n1")
	if r, err := c.Run(t.Context(), "n1", "nft", "add table inet trial { flags owner; }"); err != nil || r.Code != 0 {
		t.Skipf("needs tables with an owner (Linux 5.12): %v %s", err, r.Stderr)
	}
	c.sh("n1", `{ echo 'delete table inet swarmnet_fabric; add table inet swarmnet_fabric { flags owner; }'
		sleep 3600; } 2>/dev/null | nft -i >/dev/null 2>&1 &`)
	const why = "the kernel refuses .*inet swarmnet_fabric.*not permitted: another program owns the table"
	c.diagnoses("n1", 1, "desired-state wrong networks are not fully applied: .*"+why)
	if err := c.differs("n1"); err == nil || !regexp.MustCompile(why).MatchString(err.Error()) {
		t.Errorf("diff: %v", err)
	}
}

// Each node needs an address of the network ingress, so its subnet bounds the cluster.
func TestE2EDoctorWarnsOfAFullIngressNetwork(t *testing.T) {
	t.Parallel()
	c := managerWithWorkers(t, 0)
	c.bash("n1", `swarmnet network rm ingress
		swarmnet network create -d overlay --ingress --subnet 10.9.0.0/30 ingress`)
	c.diagnoses("n1", 0, "capacity note 1 of 1 addresses of the network ingress .*--subnet-add auto ingress")
}
