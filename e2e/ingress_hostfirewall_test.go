package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// hostFirewall describes a firewall from Debian that drops forwarded packets, and the commands of its administrator.
type hostFirewall struct {
	name, program string
	start, reload string
	stop          string
	allow         string // opens port 8080, which start closes; empty if it does not
	first         string // runs before start, in the case where the firewall starts before the daemon
}

var hostFirewalls = []hostFirewall{
	{name: "ufw", program: "ufw", start: "echo y | ufw enable", reload: "ufw reload", stop: "ufw --force reset",
		allow: "ufw allow 8080/tcp"},
	{name: "firewalld", program: "firewalld", start: "firewalld --nopid >/run/firewalld.log 2>&1; until firewall-cmd --state; do sleep 0.2; done",
		reload: "firewall-cmd --reload", stop: "kill $(cat /run/firewalld.pid 2>/dev/null || pidof -x firewalld)",
		allow: "firewall-cmd --add-port=8080/tcp"},
	// Docker drops packets that it forwards for others only if forwarding was off and Docker turned it on.
	{name: "docker", program: "dockerd", first: "sysctl -w net.ipv4.ip_forward=0",
		start:  dockerStart,
		reload: "kill $(cat /run/docker.pid); while [ -e /run/docker.pid ]; do sleep 0.1; done; " + dockerStart,
		stop:   "kill $(cat /run/docker.pid); while [ -e /run/docker.pid ]; do sleep 0.1; done; iptables -P FORWARD ACCEPT; iptables -F; iptables -X"},
}

const dockerStart = "(dockerd --storage-driver vfs --data-root /run/docker-data --exec-root /run/docker -p /run/docker.pid >/run/docker.log 2>&1 &); until docker info; do sleep 0.2; done"

// ownFiles gives a node its own copies of directories that lab nodes otherwise share with the machine.
const ownFiles = `for d in /etc /var/log; do t=$(mktemp -d /run/own.XXXXXX) && cp -a $d/. $t/ 2>/dev/null; mount --bind $t $d || exit 1; done; mkdir -p /run/dbus && dbus-daemon --system --fork`

// TestE2EHostFirewalls runs Debian's firewalls on a node, each started before the daemon and after it. Published
// ports must answer once they are allowed, and sandboxes must reach outside, after the firewall starts and after it
// reloads. At the end, no rules of swarmnet may be left in the firewall.
func TestE2EHostFirewalls(t *testing.T) {
	slow(t)
	c := upDualStack(t, 0)
	sh := func(t *testing.T, node, line string) string {
		t.Helper()
		return cluster{c.Lab, t}.mustScript(script{node: node, text: line, shell: "sh -c"})
	}
	sh(t, "n1", ownFiles)
	sh(t, lab.Outside, "(swarmnet whoami --port 8081 >/dev/null 2>&1 &)")
	c.must("n1", "network", "create", "-d", "overlay", "--ipv6", "app")
	c.must("n1", "service", "create", "--name", "web", "--network", "app", "--publish", "8080:80", "--", "swarmnet", "whoami")
	through := func(t *testing.T, when string) {
		t.Helper()
		c.on(t).findsOpen(lab.Outside, true, nodePort("n1", 8080)...)
		labtest.Eventually(t, "a sandbox to get out, "+when, func() error {
			out, err := c.Swarmnet(t.Context(), "n1", "run", "--rm", "--", "swarmnet", "probe", "ask", "--timeout", "1s", fmt.Sprintf("http://%s:8081", lab.Addr(lab.Outside)))
			if err != nil {
				return err
			}
			if r := decode[[]probe.Reply](t, out)[0]; r.Err != "" {
				return fmt.Errorf("%s", r.Err)
			}
			return nil
		})
	}
	through(t, "without a firewall")
	ours := func(t *testing.T) string {
		return sh(t, "n1", `nft list ruleset | awk '/^table/ { ours = $3 ~ /^swarmnet/ } !ours && /swarmnet0/'`)
	}
	if got := ours(t); got != "" {
		t.Errorf("on a host without a firewall there is %s", got)
	}
	for _, f := range hostFirewalls {
		t.Run(f.name, func(t *testing.T) {
			testenv.NeedsPrograms(t, f.program)
			allow := func() {
				if f.allow != "" {
					c.on(t).findsOpen(lab.Outside, false, nodePort("n1", 8080)...)
					c.on(t).typeCures("n1", "closed-port", c.on(t).diagnoses("n1", 0, "closed-port note .*8080/tcp: closed"))
				}
			}
			sh(t, "n1", f.start)
			allow()
			through(t, "when it started after the daemon")
			sh(t, "n1", f.reload)
			through(t, "when it reloaded")
			sh(t, "n1", f.stop)
			through(t, "when it stopped")
			if err := c.Stop("n1", false); err != nil {
				t.Fatal(err)
			}
			if f.first != "" {
				sh(t, "n1", f.first)
			}
			sh(t, "n1", f.start)
			if err := c.Start(t.Context(), "n1"); err != nil {
				t.Fatal(err)
			}
			if f.name == "ufw" { // firewalld has kept its rule
				allow()
			}
			through(t, "when it started before the daemon")
			if out, _ := c.Swarmnet(t.Context(), "n1", "doctor"); !strings.Contains(out, "no firewall chain drops forwarded traffic") { // it exits with 1 because of other findings
				t.Errorf("doctor says\n%s", out)
			}
			if ours(t) == "" {
				t.Error("this firewall lets everything through: it tests nothing")
			}
			sh(t, "n1", f.stop)
		})
	}
	t.Run("a node that leaves", func(t *testing.T) {
		sh(t, "n1", "iptables -P FORWARD DROP")
		gone := func(t *testing.T, when string, want bool) {
			t.Helper()
			labtest.Eventually(t, when, func() error {
				if got := ours(t); (got == "") != want {
					return fmt.Errorf("other tables have %q of ours", got)
				}
				return nil
			})
		}
		gone(t, "an accept where iptables drops", false)
		if err := c.Stop("n1", false); err != nil {
			t.Fatal(err)
		}
		if err := c.Start(t.Context(), "n1", "--host-firewall", "off"); err != nil {
			t.Fatal(err)
		}
		gone(t, "no accept when that is switched off", true)
		if out, _ := c.Swarmnet(t.Context(), "n1", "doctor"); !strings.Contains(out, "iptables -I FORWARD -i swarmnet0 -j ACCEPT") || !strings.Contains(out, "--host-firewall off") {
			t.Errorf("doctor says\n%s", out)
		}
		if err := c.Stop("n1", false); err != nil {
			t.Fatal(err)
		}
		if err := c.Start(t.Context(), "n1"); err != nil {
			t.Fatal(err)
		}
		gone(t, "the accept again", false)
		sh(t, "n1", "nft list ruleset > /run/saved.nft")
		c.on(t).must("n1", "cluster", "leave", "--force")
		gone(t, "nothing once the node has left", true)
		// The firewall restores its saved rules at the next boot, with tables of swarmnet among them, although the
		// node is in no cluster.
		if err := c.Stop("n1", false); err != nil {
			t.Fatal(err)
		}
		sh(t, "n1", "nft flush ruleset && nft -f /run/saved.nft && nft list tables | grep -q swarmnet_")
		if err := c.Start(t.Context(), "n1"); err != nil {
			t.Fatal(err)
		}
		labtest.Eventually(t, "the daemon to remove them", func() error {
			if got := sh(t, "n1", "nft list tables"); strings.Contains(got, "swarmnet_") {
				return fmt.Errorf("there are %s", got)
			}
			return nil
		})
	})
}
