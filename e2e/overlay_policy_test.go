package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// TestE2EPolicyOnEveryWay shows that a policy decides at virtual and task addresses and at published ports of both
// modes, from the same and from another node, for both families, over TCP and UDP. The virtual machine runs it over
// IPVS.
func TestE2EPolicyOnEveryWay(t *testing.T) {
	alsoRaced()
	t.Parallel()
	c := newPolicyLab(t)
	db := c.service("db", policyOnWorker+policyHostPort+policyMeshPort+"--network app --allow-from web")[0]
	web := c.service("web", "--network app --mode global")
	self := c.replies(db, 20*time.Second, []string{"127.0.0.1:80"})[0].Answer
	vips := c.must("n1", "service", "inspect", "db", "--format", "{{range .VIPs}}{{.Addr}} {{end}}")
	var inner, ports []string
	for _, a := range append(strings.Fields(vips), self.Addrs...) {
		inner = append(inner, net.JoinHostPort(a, "80"))
	}
	if len(inner) != 4 {
		t.Fatalf("addresses of db: %v", inner)
	}
	for _, p := range []struct {
		node string
		port uint16
	}{{"n1", 8080}, {"n2", 8080}, {"n2", 8090}} {
		ports = append(ports, at6(lab.Addr(p.node), p.port), at6(lab.Addr6(p.node), p.port))
	}
	outside := policyClient{node: lab.Outside}
	c.allowed(web[0], inner...)
	c.allowed(web[1], inner...)
	c.denied(outside, ports...)

	c.do(fmt.Sprintf("service update db --allow-from %s --allow-from %s", lab.Addr(lab.Outside), lab.Addr6(lab.Outside)))
	c.denied(web[0], inner...)
	c.denied(web[1], inner...)
	c.allowed(outside, ports...)
	c.allowed(db, append(inner, "web:80")...) // it is still the same task, and gets answers to its own connections
}

// TestE2EPolicyOverTime follows a policy through new tasks, changes, damage and a restart of the daemon.
func TestE2EPolicyOverTime(t *testing.T) {
	t.Parallel()
	long(t)
	testenv.NeedsPrograms(t, "nft", "nsenter")
	c := newPolicyLab(t)
	db := c.service("db", policyOnWorker+policyMeshPort+"--network app --allow-from WEB "+
		"--health-tcp 80 --health-interval 500ms")[0]
	c.says("n1", "service policies", 0, "does not exist yet")
	c.says("n1", "service inspect db --format {{.Spec.AllowFrom}}", 0, "[web]")

	// The first connection of a new task succeeds.
	c.says("n1", "service update db --allow-from-add job", 0, "allows service job, which does not exist yet")
	c.must("n1", append(strings.Fields("service create --name job --network app --replicas 4 -- sh -c"),
		"swarmnet probe get http://db; echo status $?; exec sleep 1000")...)
	labtest.Eventually(t, "four first answers", func() error {
		if out := c.do("service logs job"); strings.Count(out, "status 0") != 4 {
			return fmt.Errorf("%s", out)
		}
		return nil
	})

	// An address is allowed only while a task of the service has it.
	box := policyClient{"n1", "box"}
	c.do("service create --name web --mode external --network app --allow-from job")
	c.do("run -d --name box --network app --ip 10.9.0.99 --label swarmnet.service=web -- swarmnet whoami")
	c.allowed(box, "db:80")
	c.denied(db, "10.9.0.99:80")
	c.says("n1", "trace box db:80", 0, "db allows the tasks of web")
	c.says("n2", "trace db.1 10.9.0.99:80", 1, "--allow-from-add db web")
	c.do("rm -f box")
	c.box("box", "--network", "app", "--ip", "10.9.0.99")
	c.do("service update db --label-add all-nodes=applied")
	c.denied(box, "db:80")
	c.says("n1", "trace box db:80", 1, "refused by the policy of db")
	c.says("n1", "trace box "+at6(lab.Addr6("n2"), 8080), 1, "--allow-from-add "+lab.Addr6("n1").String())

	// A range with the addresses of the fabrics does not allow the clients behind them.
	near, loopback := policyClient{"n2", "near"}, policyClient{node: "n1"}
	c.must("n2", strings.Fields("run -d --name near --network app --ip 10.9.0.98 -- sleep 1000")...)
	c.denied(loopback, "127.0.0.1:8080")
	c.do("service update db --allow-from 10.9.0.0/28 --allow-from 10.0.0.0/16 --allow-from 127.0.0.1 --allow-from ::1")
	c.allowed(loopback, "127.0.0.1:8080", "[::1]:8080")
	c.denied(box, at6(lab.Addr("n1"), 8080))
	c.denied(near, at6(lab.Addr("n2"), 8080))
	c.do("service update db --allow-from 10.0.0.0/8")
	c.allowed(box, "db:80", at6(lab.Addr("n1"), 8080))
	c.allowed(near, at6(lab.Addr("n2"), 8080))
	c.says("n1", "service update db --allow-from-rm 10.0.0.0/8", 0, "accepts only its own tasks")

	// The table comes back, and stays without a daemon.
	id := strings.TrimSpace(c.do("service ps -q --no-trunc db"))
	nft := func(line string) error {
		r, err := c.Run(t.Context(), "n2", "nsenter", "--net=/run/swarmnet/netns/sb-"+id, "nft", line)
		if err == nil && r.Code != 0 {
			err = fmt.Errorf("nft %s: %s", line, r.Stderr)
		}
		return err
	}
	for _, line := range []string{"delete table inet swarmnet_policy", "list table inet swarmnet_policy"} {
		labtest.Eventually(t, line, func() error { return nft(line) })
	}
	if err := c.Stop("n2", true); err != nil {
		t.Fatal(err)
	}
	task := strings.TrimSpace(c.inside("box", "sh", "-c", "getent ahostsv4 tasks.db | cut -d' ' -f1 | uniq")) + ":80"
	c.denied(box, task)
	c.do("service update -d db --allow-all")
	if err := c.Start(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	c.allowed(box, task)
	c.allowed(db, "db:80")

	// A service without a network has a policy, too.
	c.service("alone", policyOnWorker+policyHostPort+"--allow-from "+lab.Addr("n1").String())
	c.allowed(policyClient{node: "n1"}, at6(lab.Addr("n2"), 8090))
	c.denied(policyClient{node: lab.Outside}, at6(lab.Addr("n2"), 8090))

	for line, piece := range map[string]string{
		"db --allow-from 10.1.2.3/16":        "write 10.1.0.0/16",
		"db --allow-from-add web":            "has no policy",
		"alone --allow-from-rm web":          "no such source",
		"alone --allow-all --allow-from web": "cannot be combined with",
	} {
		c.refused("n1", 2, []string{piece}, strings.Fields("service update "+line)...)
	}
	c.says("n1", "service create --network host --allow-from web -- true", 1, "cannot have a policy")
	c.says("n1", "__complete service update web --allow-from-rm j", 0, "job")
}
