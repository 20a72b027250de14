package e2e

import (
	"cmp"
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// The commands that show findings have the same words, and the role read-only gets no output of tasks.
func TestE2EFindingsAreShared(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerAndWorker(t)
	created := c.bash("n1", "swarmnet service create --name deaf -p 8081:80 -- swarmnet whoami --port 81 2>&1")
	if !strings.Contains(created, "note: deaf.1 on ") || strings.Contains(created, "answering on 2 of 2") {
		t.Errorf("create prints %s", created)
	}
	const cure = "`swarmnet service update --publish-rm 80/tcp --publish-add 8081:81/tcp deaf`"
	c.awaitOutput("n1", "swarmnet doctor deaf", cure)
	wrong := c.faults("n1", "deaf")[0]
	for _, line := range []string{"service ps deaf", "service update --label-add a=b deaf"} {
		c.awaitOutput("n1", "swarmnet "+line+" 2>&1", regexp.QuoteMeta(wrong.Found+"; fix: "+wrong.Cure))
	}
	c.awaitMetrics([]string{"n1"}, `fault{check="listen",kind="service",name="deaf"} = 1`)
	c.awaitOutput("n1", "swarmnet doctor web && echo fine", `(?s)service web +2 of 2 tasks run.*fine`)
	c.awaitOutput("n1", "swarmnet doctor n2 && echo fine", `(?s)disk +ok +node n2.*fine`)
	c.awaitOutput("n2", "swarmnet doctor && echo fine", `(?s)only this host was examined.*fine`)

	c.bash("n1", `swarmnet service create --name n2 --restart-condition none --verify 1m -- \
		sh -c 'printf "\033[2Jpassword\n"; exit 1' || true`, "the program exited: exit status 1")
	c.awaitOutput("n1", "swarmnet doctor service/n2", `its last output: "\\x1b\[2Jpassword"`)
	viewer := filepath.Join(c.Dir(), "viewer")
	c.must("n1", "cluster", "admin-cert", "--role", "read-only", "-o", viewer)
	remote := c.bash(lab.Outside, "swarmnet -H 192.0.2.1:4747 --cert-path "+viewer+" doctor || true", "exit status 1")
	if strings.Contains(remote, "password") {
		t.Errorf("the role read-only sees output:\n%s", remote)
	}
	c.refused("n1", 1, []string{"service/n2 or node/n2"}, "doctor", "n2")
	c.refused("n1", 1, []string{"did you mean web?"}, "doctor", "wep")
	c.refused("n1", 1, []string{"network", "service and node"}, "doctor", "network/app")
	c.refused("n1", 2, []string{"--local"}, "doctor", "--local", "web")
	c.refused("n2", 1, []string{"manager"}, "doctor", "web")
}

func TestE2EDoctorWithoutQuorum(t *testing.T) {
	slow(t)
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 3, Workers: 1}), t}
	c.createWeb()
	c.healthy("n1")
	c.succeeds(c.Kill("n3"))
	c.awaitOutput("n1", "swarmnet node ls", `(?s)n3 +Down.*n4 +Ready`)
	c.awaitRunning("web", 3)
	c.stopDaemon("n2")
	cures := c.awaitFindings([]fault{
		{object: "cluster", says: "quorum no quorum: .* does not reach n2, n3.* fix: start at least 1 of n2, n3"},
		{object: "node n2", says: "node .*its daemon is not running"},
		{object: "node n3", says: "node .*its host is unreachable"},
	})
	typed()(c, cures[0])
	c.mustSoon("n1", "node", "rm", "--force", "n2", "n3")
	c.healthy("n1")
}

// Things that look like faults, and are none.
func TestE2EDoctorLeavesIntentAlone(t *testing.T) {
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.sh("n1", `swarmnet node update --availability drain n2
		swarmnet network create -d overlay app
		create() { swarmnet service create --name "$@"; }
		create none --replicas 0 -p 8080:80 -- nosuch
		create job --mode replicated-job -- true
		create once -d --restart-condition on-failure -- true
		create timer -d --restart-delay 1h -- true
		create periodic -d --restart-delay 10s -- echo done
		create late -p 8082:80 -- sh -c 'sleep 1h; exec swarmnet whoami'
		create slow -d --health-cmd false --health-start-period 1h -- sleep 1000
		create spare -p 8081:80 -p 8443:443 --dns 192.0.2.99 -- swarmnet whoami
		create client --network app -- swarmnet probe nameserver --listen 127.0.0.1:6060`)
	c.awaitOutput("n1", "swarmnet service ps once timer periodic | grep -c Complete", "[3-9]")
	c.stopDaemon("n2")
	c.diagnoses("n1", 0, "node note n2 .*is not running", "listen note spare.1 .* 443/tcp", "listen note client.1",
		"tasks ok 0 of 1 tasks run: starting", "tasks ok 1 of 1 tasks have completed", "listen note late.1")
}

func TestE2EDoctorCountsACachedVirtualIP(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 0)
	const create = "swarmnet service create --network app --update-monitor 1ms --name "
	c.sh("n1", "swarmnet network create -d overlay --ipv6 app; "+create+"api -- swarmnet whoami")
	c.sh("n1", create+`proxy -- sh -c 'old=$(getent ahostsv4 api | head -n 1 | cut -d" " -f1)
		while :; do swarmnet probe ask --timeout 500ms http://$old; sleep 0.5; done'`)
	c.awaitOutput("n1", "swarmnet service logs proxy", "api")
	c.sh("n1", "swarmnet service rm api; "+create+"api -- swarmnet whoami")
	c.diagnoses("n1", 1, "connect wrong .*old address of api")

	// The check for IPv6 forwarding counts while a network has IPv6 here. The daemon would turn it on again.
	c.stopDaemon("n1")
	c.sh("n1", "echo 0 >/proc/sys/net/ipv6/conf/all/forwarding; swarmnet doctor --local || true", "IPv6 forwarding is off")
}

func TestE2ETraceFromAnyTask(t *testing.T) {
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.sh("n1", `for n in app back; do swarmnet network create -d overlay $n; done
		create() { n=$1; shift; swarmnet service create --constraint node.hostname==$n --name "$@" -- swarmnet whoami; }
		create n2 web --network app
		create n2 agent --network app --mode global
		create n1 vault --network app --allow-from agent
		create n1 database --network back`)
	names := strings.Fields(c.sh("n1", `for flags in "" --no-trunc --no-resolve "--no-trunc --no-resolve"; do
		swarmnet service ps $flags --format '{{.ID}} {{.Name}}' web agent; done`))
	for _, from := range append(names, "web", "agent.n2", "agent.n2."+names[0]) {
		c.mustSoon("n1", "trace", from, "web:80")
	}
	admin := filepath.Join(c.Dir(), "admin")
	c.must("n1", "cluster", "admin-cert", "-o", admin)
	c.must(lab.Outside, "-H", "192.0.2.1:4747", "--cert-path", admin, "trace", "web.1", "web:80")
	why := func(node, from, to, want string) string {
		t.Helper()
		steps, status := c.look(node, "trace", from, to)
		if status != 1 || len(steps) == 0 || !strings.Contains(steps[len(steps)-1].Why, want) {
			t.Fatalf("trace %s %s: status %d, want %q at the end of %+v", from, to, status, want, steps)
		}
		return steps[len(steps)-1].Why
	}
	why("n1", "wep.1", "web", "did you mean web.1?")
	why("n1", "web.1", "databse", "did you mean database?")
	why("n2", "web.1", "valt", "did you mean vault?")
	typed()(c, why("n1", "web.1", "vault:80", "refused by the policy of vault"))
	c.mustSoon("n1", "trace", "web.1", "vault:80")
	typed("update", "update -d")(c, why("n1", "web.1", "database:80", "service on network back"))
	c.mustSoon("n1", "trace", "web.1", "database:80")
}

// No manager finds a fault in a healthy cluster, not even while its tasks are replaced.
func TestE2EDoctorOnHealthyClusters(t *testing.T) {
	slow(t)
	for name, cfg := range map[string]lab.Config{
		"alone": {Managers: 1}, "plain": {Workers: 3}, "NAT": {Workers: 1, NAT: []string{lab.AllNodes}},
		"IPv6": {Workers: 1, Underlay: lab.Underlay{IPv6: true}}, "encrypted": {Workers: 1},
		"IPv6 only": {Workers: 1, Underlay: lab.Underlay{IPv6: true, IPv6Only: true}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg.Binary = binary
			c := cluster{labtest.Up(t, cfg), t}
			if name == "encrypted" && wireguard.Implementation() != "" {
				c.must("n1", "cluster", "update", "--encrypt-all")
			}
			c.sh("n1", `swarmnet network create -d overlay --ipv6 app
				create() { swarmnet service create --health-tcp 80 --name "$@" -- swarmnet whoami; }
				create web --replicas 4 --network app -p 8080:80 -p 8080:80/udp
				create edge --mode global -p published=8081,target=80,mode=host
				create db --network app --allow-from web -p 5432:80
				create onhost --network host`)
			c.healthy("n1")
			c.must("n1", "service", "update", "-d", "--force", "web")
			labtest.Eventually(t, "the rollout to end", func() error {
				for _, n := range threeNodes[:cmp.Or(cfg.Managers, 3)] {
					if wrong := c.faults(n); len(wrong) > 0 {
						t.Fatalf("doctor on %s: %+v", n, wrong)
					}
				}
				if state := c.must("n1", "service", "inspect", "-f", "{{.Update.State}}", "web"); state != "completed" {
					return errors.New(state)
				}
				return nil
			})
		})
	}
}

// Among forty nodes, doctor names the four faulty ones and no other. The log has the times.
func TestE2EDoctorOnFortyNodes(t *testing.T) {
	slowAlone(t, "forty daemons load the machine")
	testenv.NeedsPrograms(t, "iptables")
	c, _ := upMany(t, 40)
	c.must("n1", "service", "create", "--name", "web", "--mode", "global", "-p", "8080:80", "--", "swarmnet", "whoami")
	c.healthy("n1")
	names := func(when string, want ...string) {
		began := time.Now()
		var got []string
		wrong := c.faults("n1")
		for _, v := range wrong {
			got = append(got, v.Object)
		}
		t.Logf("%s: %v", when, time.Since(began).Round(time.Millisecond))
		if !slices.Equal(got, want) {
			t.Errorf("%s: want faults of %v, got %+v", when, want, wrong)
		}
	}
	names("healthy")
	c.sh("n7", "iptables -A INPUT -p udp --dport 4789 -j DROP")
	c.succeeds(errors.Join(c.Kill("n10"), c.Kill("n20"), c.Cut("n30")))
	names("right after the losses", "n7", "n10", "n20", "n30")
	c.awaitOutput("n1", "swarmnet node ls | grep -c Down", "^3$")
	names("with three nodes down", "n7", "n10", "n20", "n30")
}
