package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// stopForReset kills a node's daemon and returns its data directory.
func (c cluster) stopForReset(node string) string {
	c.t.Helper()
	// A starting daemon opens its socket before it notes its data directory, and answers only after that.
	c.must(node, "ps")
	if err := c.Stop(node, true); err != nil {
		c.t.Fatal(err)
	}
	return c.sh(node, "readlink /run/swarmnet/data-dir")
}

func TestE2EResetRemovesOnlyWhatIsOurs(t *testing.T) {
	testenv.NeedsPrograms(t, "ip", "nft")
	t.Parallel()
	c := hosts(t, 1)
	const state = `ip -o link; ip rule; nft list ruleset; grep -c nsfs /proc/mounts || :; grep -lx sleep /proc/*/comm || :
		cd /proc/sys/net; grep . ipv4/ip_forward ipv?/conf/*/forwarding ipv?/conf/*/accept_r*`
	// The kernel overwrites the last two settings whenever ip_forward changes.
	c.sh("n1", `nft add table inet theirs; cd /proc/sys/net/ipv4
		echo 0 >ip_forward; echo 1 >conf/eth0/forwarding; echo 0 >conf/all/accept_redirects`)
	before := c.sh("n1", state)
	c.must("n1", "network", "create", "--ipv6", "six")
	c.box("box", "--network", "six", "--publish", "8080:80")

	c.refused("n1", 1, []string{"the daemon is running"}, "daemon", "reset", "--force")
	data, other := c.stopForReset("n1"), t.TempDir()
	c.refused("n1", 1, []string{data, other}, "daemon", "reset", "--data-dir", other)
	c.refused("n1", 1, []string{"not the run directory"}, "daemon", "reset", "--run-dir", other, "--data-dir", data)
	c.refused("n1", 2, []string{"acts on this host"}, "--host", "192.0.2.1:4747", "daemon", "reset")
	c.refused("n1", 2, []string{"after the word reset"}, "daemon", "--data-dir", other, "reset")

	c.sh("n1", "touch "+data+"/manager.backup")
	for _, workloads := range []int{1, 0} {
		r := decode[struct{ Workloads int }](t, c.must("n1", "daemon", "reset", "--data-dir", data, "--format", "json"))
		if r.Workloads != workloads {
			t.Errorf("%+v, want %d workloads", r, workloads)
		}
		if after := c.sh("n1", state); after != before {
			t.Errorf("the host was\n%s\nand is\n%s", before, after)
		}
		if left := c.sh("n1", "ls -A "+data+"; find /run -path '*swarmnet*'"); left != "manager.backup" {
			t.Errorf("these files are left: %s", left)
		}
	}
}

// An older daemon has made its host a router. A program that has started since would not turn forwarding on again. The
// networks of Kubernetes route to each pod over a veth, without a bridge.
func TestE2EResetKeepsAnOlderDaemonsForwardingForNewLinks(t *testing.T) {
	t.Parallel()
	const record = `[{"Key": "net/ipv4/ip_forward", "Was": "0", "Set": "1",
		"With": [{"Key": "net/ipv4/conf/eth0/forwarding", "Was": "0", "Set": "1"}]}]`
	for link, kind := range map[string]string{"docker0": "bridge", "pod0": "veth peer name pod1"} {
		t.Run(link, func(t *testing.T) {
			t.Parallel()
			c := hosts(t, 1)
			c.sh("n1", "echo 1 >/proc/sys/net/ipv4/ip_forward; echo '"+record+"' >/run/swarmnet/sysctls.json")
			c.box("box")
			c.sh("n1", "ip link add "+link+" type "+kind)
			c.stopForReset("n1")
			out := c.must("n1", "daemon", "reset")
			if !strings.Contains(out, "ip_forward=1: "+link[:3]) || c.sh("n1", "cat /proc/sys/net/ipv4/ip_forward") != "1" {
				t.Errorf("forwarding is not kept: %s", out)
			}
		})
	}
}

// The daemon turns forwarding on for each interface. A reset undoes that, unless Docker has taken over.
func TestE2EResetOfForwardingBesideDocker(t *testing.T) {
	t.Parallel()
	const settings = "cd /proc/sys/net; grep . ipv4/ip_forward ipv?/conf/*/forwarding"
	for name, dockerStarts := range map[string]bool{"before its start": false, "after its start": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := hosts(t, 1)
			c.sh("n1", "echo 0 >/proc/sys/net/ipv4/ip_forward; echo 0 >/proc/sys/net/ipv6/conf/all/forwarding")
			c.sh("n1", "swarmnet network create --ipv6 six; swarmnet run -d --network six -p 8080:80 -- swarmnet whoami")
			c.answers(web("n1"))
			c.sh("n1", "ip link add later link eth0 type macvlan;"+settings,
				"ip_forward:0", "ipv4/conf/later/forwarding:1", "ipv6/conf/default/forwarding:0")
			unwanted := ":1"
			if dockerStarts {
				c.sh("n1", `ip link add docker0 type bridge; cd /proc/sys/net
					echo 1 | tee ipv4/ip_forward ipv6/conf/default/forwarding ipv6/conf/all/forwarding`)
				unwanted = ":0"
			}
			c.stopForReset("n1")
			c.must("n1", "daemon", "reset")
			c.lacks("n1", settings, unwanted)
		})
	}
}

func TestE2EResetProtectsTheQuorum(t *testing.T) {
	t.Parallel()
	c := up(t)
	c.createWeb()
	c.stopForReset("n3")
	c.must("n3", "daemon", "reset", "--keep-data")
	c.refused("n2", 1, []string{"no quorum", "1 of 3", "192.0.2.3"}, "daemon", "reset", "--check")
	if err := c.Start(t.Context(), "n3"); err != nil {
		t.Fatal(err)
	}
	c.answers(web("n3"))
	c.mustSoon("n1", "node", "demote", "n2") // refused until n3 counts as a manager again
	c.mustSoon("n1", "node", "demote", "n3")
	labtest.Eventually(t, "n1 to be the only manager", func() error {
		r, err := c.Run(t.Context(), "n1", "swarmnet", "daemon", "reset", "--check", "--keep-data")
		if r.Code != 1 || !strings.Contains(r.Stderr, "only manager") {
			return fmt.Errorf("%+v, %v", r, err)
		}
		return nil
	})
	data := c.stopForReset("n1")
	c.refused("n1", 1, []string{"only manager", "--force"}, "daemon", "reset")
	c.sh("n1", "test -d "+data+"/manager; swarmnet daemon reset --force; test ! -e "+data)
}
