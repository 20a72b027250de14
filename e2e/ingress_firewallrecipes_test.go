package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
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
		cp /etc/default/ufw /run/ufw.default; mount --bind /run/ufw.default /etc/default/ufw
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

// noAdvice waits until doctor has no fault, and no note about firewalls.
func (c firewalled) noAdvice() {
	c.t.Helper()
	for _, command := range [][]string{{"doctor"}, {"doctor", "--local"}} {
		labtest.Eventually(c.t, "doctor to accept the rules", func() error {
			all, _ := c.look("n1", command...)
			for _, f := range all {
				ofRules := f.Check == "exposed-port" || f.Check == "closed-port" || f.Check == "firewall" || f.Check == "mesh"
				if f.Verdict == "wrong" || ofRules && f.Verdict != "ok" {
					return fmt.Errorf("%v: %+v", command, f)
				}
			}
			return nil
		})
	}
}

// A port that ufw drops gives no answer, with or without backends.
func TestE2EUFWDropsInSilence(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "ufw", "nft")
	c := upWithUFW(t)
	const create, whoami = "swarmnet service create --network app --name ", " -- swarmnet whoami"
	c.sh("n1", create+"web -p 8080:80"+whoami)
	c.sh("n1", create+"idle --replicas 0 -p 8081:80 -p ip=0.0.0.0,published=8082,target=80 -p 8083:80"+whoami)
	// Of two chains with one priority, the newer runs first. After a boot, that is ours.
	c.sh("n1", "ufw allow 8083/tcp; nft delete table inet swarmnet_ingress")
	c.findsOpen("n1", true, "localhost:8080")
	for addr, wantsRefusal := range map[string]bool{
		"192.0.2.1:8080": false, "[2001:db8:f::1]:8080": false, "192.0.2.1:8081": false, "192.0.2.1:8082": false,
		"192.0.2.1:8083": true,
	} {
		labtest.Eventually(t, fmt.Sprintf("%s to refuse: %t", addr, wantsRefusal), func() error {
			r := decode[[]probe.Reply](t, c.must("n2", "probe", "ask", "--timeout", "1s", "http://"+addr))[0]
			if r.Err == "" || strings.Contains(r.Err, "refused") != wantsRefusal {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
	}
}

// Under ufw, ports are closed until the manual's rules or the advised ones open them.
func TestE2EPublishedPortsUnderUFW(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "ufw")
	c := upWithUFW(t)
	const create = "swarmnet service create --network app --constraint node.hostname==n1 --name "
	at := func(port int) []string {
		return []string{fmt.Sprint("192.0.2.1:", port), fmt.Sprint("[2001:db8:f::1]:", port)}
	}
	cure := c.notesClosed("n1", create+"web -p 8080:80 -- swarmnet whoami", "8080/tcp")
	if cure != "ufw allow 8080/tcp" {
		t.Errorf("the advice is %q", cure)
	}
	c.findsOpen("n1", true, "localhost:8080") // as in the README
	c.findsOpen("n2", false, at(8080)...)
	traces := func(status int, piece string) {
		for _, client := range []string{"192.0.2.2", "2001:db8:f::2"} {
			policyLab(c).says("n1", fmt.Sprint("trace ", client, " :8080"), status, piece)
		}
	}
	traces(1, cure)
	c.sh("n1", cure)
	c.findsOpen("n2", true, at(8080)...)
	traces(0, "the host's firewall admits")

	c.follow("operate/production.md", "ufw allow 80")
	c.lacks("n1", create+"site -p 80:80 -p 5432:80 -- swarmnet whoami 2>&1", "closed")
	c.sh("n1", "ufw reload")
	c.findsOpen("n2", true, at(80)...)
	c.findsOpen(lab.Outside, true, at(5432)[0])
	c.findsOpen("n2", false, at(5432)...)
	c.noAdvice()

	// ufw admits five connections of a client in half a minute.
	c.sh("n1", "ufw limit 8080/tcp")
	c.findsOpen("n2", false, at(8080)...)
	c.findsOpen(lab.Outside, true, at(8080)[0])
}

// doctor notes rules for forwarded packets that miss a published port, and its cures work.
func TestE2EFirewallRecipes(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "ufw", "nft")
	const (
		whoami  = " --network app -- swarmnet whoami"
		service = "swarmnet service create --constraint node.hostname==n1 "
	)
	both := []string{"192.0.2.1:5432", "[2001:db8:f::1]:5432"}
	t.Run("rules for Docker", func(t *testing.T) {
		c := upWithUFW(t)
		c.sh(lab.Outside, "ip address add 192.168.9.9/32 dev eth0; (swarmnet whoami >/dev/null 2>&1 &)")
		c.sh("n1", "ip route add 192.168.9.9 dev eth0; ufw default allow incoming; "+guardPrivateRanges)
		c.sh("n1", service+"--name web -p 80:80 -p 8081:80"+whoami)
		c.findsOpen("n2", true, "192.0.2.1:8081")
		c.findsOpen("n1", true, "192.168.9.9")
		const private = "swarmnet exec $(swarmnet ps -q) -- swarmnet probe ask --timeout 1s http://192.168.9.9"
		if r := decode[[]probe.Reply](t, c.sh("n1", private))[0]; r.Err == "" {
			t.Fatal("the rules do not cut containers off")
		}
		c.typeCures("n1", "firewall", c.diagnoses("n1", 0, "exposed-port note .*8081/tcp.*open despite .*DOCKER-USER",
			"firewall note containers on overlay networks cannot reach private networks.*`ufw route allow in on swarmnet0`"))
		c.sh("n1", "ufw allow 80/tcp")
		c.follow("start/from-swarm.md", "ufw ")
		c.findsOpen("n2", false, "192.0.2.1:8081")
		c.findsOpen("n2", true, "192.0.2.1:80")
		c.findsOpen("n1", true, "192.0.2.1:8081")
		c.sh("n1", "swarmnet exec $(swarmnet ps -q) -- swarmnet probe get http://192.168.9.9")
		c.noAdvice()
	})
	t.Run("route rules", func(t *testing.T) {
		c := upWithUFW(t)
		c.sh("n1", "ufw allow 5432,6379/tcp; "+service+"--name db -p 5432:80"+whoami+"; swarmnet run -d -p 192.0.2.1:6379:80"+whoami)
		c.sh("n1", "ufw route deny out on swarmnet0")
		c.diagnoses("n1", 0, "exposed-port note .*the daemon overrides")
		c.findsOpen("n2", true, both...)
		c.sh("n1", "ufw route delete deny out on swarmnet0; ufw route deny 6379/tcp; ufw route deny out on swarmnet0 to any port 5432")
		c.findsOpen("n2", false, both...)
		found := c.diagnoses("n1", 0, "note .*192.0.2.1:6379/tcp: open despite rule 1 of chain ufw-user-forward")
		c.findsOpen("n2", true, "192.0.2.1:6379")
		c.typeCures("n1", "exposed-port", found)
		c.findsOpen("n2", false, "192.0.2.1:6379")
		c.noAdvice()
	})
}
