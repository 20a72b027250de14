package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/cli/probe"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
	"github.com/swarmnet/swarmnet/internal/testing/needs"
	"github.com/swarmnet/swarmnet/lab"
	"github.com/swarmnet/swarmnet/lab/labtest"
)

// guardPrivateRanges adds rules that work like ufw-docker's: after ufw's route rules, only private addresses may
// connect to private addresses.
const guardPrivateRanges = `iptables -N DOCKER-USER; iptables -I FORWARD -j DOCKER-USER
	add() { iptables -A DOCKER-USER "$@"; }
	private=10.0.0.0/8,172.16.0.0/12,192.168.0.0/16
	add -j ufw-user-forward; add -s $private -j RETURN; add -d $private -p tcp --syn -j DROP`

// firewalled is a cluster whose manager n1 has ufw. The recipes admit lab.Outside, and n2 stands for other clients.
type firewalled struct{ cluster }

func upWithUFW(t *testing.T) firewalled {
	t.Parallel()
	c := firewalled{managerWithWorkers(t, 1)}
	c.sh("n1", `cp -a /etc/ufw /run/ufw; mount --bind /run/ufw /etc/ufw
		ufw allow 4747,7946/tcp; ufw allow 4789,7946/udp; ufw --force enable
		ip address add 2001:db8:f::1/64 dev eth0 nodad
		swarmnet network create -d overlay --ipv6 --attachable app`)
	c.sh("n2", "ip address add 2001:db8:f::2/64 dev eth0 nodad")
	return c
}

// follow runs the block of a page that contains a text.
func (c firewalled) follow(page, piece string) {
	c.t.Helper()
	blocks, _, err := manual.Read("../docs/" + page)
	c.succeeds(err)
	for _, b := range blocks {
		if strings.Contains(b.Text, piece) {
			c.sh("n1", b.Text)
			return
		}
	}
	c.t.Fatalf("%s has no block with %q", page, piece)
}

// finds waits until a node's requests to each address are answered, or time out.
func (c firewalled) finds(node string, open bool, addrs ...string) {
	c.t.Helper()
	for _, addr := range addrs {
		labtest.Eventually(c.t, fmt.Sprintf("%s to find %s open: %t", node, addr, open), func() error {
			r := decode[[]probe.Reply](c.t, c.must(node, "probe", "ask", "--timeout", "1s", "http://"+addr))[0]
			if (r.Err == "") != open || strings.Contains(r.Err, "refused") {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
	}
}

// noAdvice waits until doctor has no fault, and no note about firewalls.
func (c firewalled) noAdvice() {
	c.t.Helper()
	for _, command := range [][]string{{"doctor"}, {"doctor", "--local"}} {
		labtest.Eventually(c.t, "doctor to accept the rules", func() error {
			all, _ := c.look("n1", command...)
			for _, f := range all {
				ofRules := f.Check == "exposed-port" || f.Check == "firewall" || f.Check == "mesh"
				if f.Verdict == "wrong" || ofRules && f.Verdict != "ok" {
					return fmt.Errorf("%v: %+v", command, f)
				}
			}
			return nil
		})
	}
}

// The manual's rules and doctor's cures protect each kind of published port, and doctor notes rules that do not.
func TestE2EFirewallRecipes(t *testing.T) {
	slow(t)
	needs.Programs(t, "ufw", "nft")
	const (
		production  = "operate/production.md"
		byUFW, byNF = "ufw route deny", "nft -f"
		whoami      = " --network app -- swarmnet whoami"
		service     = "swarmnet service create --constraint node.hostname==n1 "
	)
	both := []string{"192.0.2.1:5432", "[2001:db8:f::1]:5432"}
	for name, k := range map[string]struct {
		create, recipe string
		addrs          []string
	}{
		"mesh":        {"swarmnet service create --mode global -p 5432:80", byUFW, both},
		"host mode":   {service + "-p published=5432,target=80,mode=host", byUFW, both},
		"container":   {"swarmnet run -d -p 5432:80", byUFW, both},
		"nftables":    {service + "-p 5432:80", byNF, both},
		"one address": {"swarmnet run -d -p 192.0.2.1:5432:80", byNF, both[:1]},
	} {
		t.Run(name, func(t *testing.T) {
			c := upWithUFW(t)
			c.sh("n1", "ufw deny 5432/tcp; "+k.create+" --name db"+whoami)
			c.finds("n2", true, k.addrs...)
			c.diagnoses("n1", 0, "exposed-port note .*5432/tcp: open despite rule 3 of chain ufw-user-input")
			c.follow(production, k.recipe)
			c.finds("n2", false, k.addrs...)
			c.noAdvice()
			c.sh("n1", "ufw reload")
			c.finds(lab.Outside, true, k.addrs[0])
			c.finds("n2", false, k.addrs...)
		})
	}
	t.Run("rules for Docker", func(t *testing.T) {
		c := upWithUFW(t)
		c.sh(lab.Outside, "ip address add 192.168.9.9/32 dev eth0; (swarmnet whoami >/dev/null 2>&1 &)")
		c.sh("n1", "ip route add 192.168.9.9 dev eth0; "+guardPrivateRanges)
		c.sh("n1", service+"--name web -p 80:80 -p 5432:80 -p 8081:80"+whoami)
		c.finds("n2", true, both[0], "192.0.2.1:8081")
		c.finds("n1", true, "192.168.9.9")
		const private = "swarmnet exec $(swarmnet ps -q) -- swarmnet probe ask --timeout 1s http://192.168.9.9"
		if r := decode[[]probe.Reply](t, c.sh("n1", private))[0]; r.Err == "" {
			t.Fatal("the rules do not cut containers off")
		}
		c.diagnoses("n1", 0, "exposed-port note .*5432/tcp.*open despite .*DOCKER-USER",
			"firewall note containers cannot reach private networks.*`ufw route allow in on swarmnet0`")
		c.follow(production, byUFW)
		c.follow("start/from-swarm.md", byUFW)
		c.finds("n2", false, both[0], "192.0.2.1:8081")
		c.finds("n2", true, "192.0.2.1:80")
		c.finds("n1", true, "192.0.2.1:8081")
		c.finds(lab.Outside, true, both[0])
		c.sh("n1", "swarmnet exec $(swarmnet ps -q) -- swarmnet probe get http://192.168.9.9")
		c.noAdvice()
	})
	t.Run("cures", func(t *testing.T) {
		c := upWithUFW(t)
		c.sh("n1", service+"--name db -p 5432:80"+whoami+"; swarmnet run -d -p 192.0.2.1:6379:80"+whoami)
		c.sh("n1", "ufw route deny out on swarmnet0")
		c.diagnoses("n1", 0, "exposed-port note .*the daemon overrides")
		c.finds("n2", true, both[0])
		c.sh("n1", "ufw route delete deny out on swarmnet0; ufw route deny 6379/tcp")
		found := c.diagnoses("n1", 0, "note .*5432/tcp: open despite the policy of chain INPUT.*`ufw allow 5432/tcp`",
			"note .*192.0.2.1:6379/tcp: open despite rule 1 of chain ufw-user-forward")
		c.finds("n2", true, both[0], "192.0.2.1:6379")
		c.typeCures("n1", "exposed-port", found)
		c.finds("n2", false, both[0], both[1], "192.0.2.1:6379")
		c.noAdvice()
	})
}
