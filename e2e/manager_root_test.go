package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// awaitRotations waits until a number of rotations has ended, and all nodes are ready with the last root.
func (c cluster) awaitRotations(via string, count int) {
	c.t.Helper()
	c.awaitOutput(via, "swarmnet node ls --format {{.Status}} | sort -u; "+
		"swarmnet cluster ca --format '{{.Rotations}} {{.Rotating}} {{len .Awaited}} {{len .Absent}}'",
		fmt.Sprintf("^Ready\n%d false 0 0$", count))
}

func (c cluster) onNodes(do func(string) error, nodes ...string) {
	c.t.Helper()
	for _, n := range nodes {
		if err := do(n); err != nil {
			c.t.Fatal(err)
		}
	}
}

// TestE2ERootRotation replaces the root under load, and then while nodes and the leader are off.
func TestE2ERootRotation(t *testing.T) {
	slow(t)
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 3, Workers: 1}), t}
	boot := func(n string) error { return c.Start(t.Context(), n) }
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("web", 8080, 4)
	tasks := fmt.Sprint(ids(c.runningTasks("n1", "web")))
	roots := map[string]bool{c.must("n1", "cluster", "ca"): true}
	c.floodAll(8080, "n1", "n2", "n3", "n4").during("ten rotations", func() {
		for i := range 10 {
			roots[c.must(three[i%3], "cluster", "ca", "--rotate")] = true
		}
	})
	if now := fmt.Sprint(ids(c.runningTasks("n1", "web"))); now != tasks || len(roots) != 11 {
		t.Errorf("%d roots; the tasks %s became %s", len(roots), tasks, now)
	}

	// A manager and a worker miss two rotations. That manager is then needed for the quorum.
	c.onNodes(c.Kill, "n3", "n4")
	for range 2 {
		c.bash("n1", "swarmnet cluster ca --rotate 2>&1", "2 of 4 nodes", "n3, n4 will get it on return")
	}
	c.onNodes(c.Kill, "n2")
	c.onNodes(boot, "n3", "n4")
	c.awaitOutput("n3", "swarmnet cluster ca --format '{{len .Absent}}'", "^0$")
	c.onNodes(boot, "n2")
	c.awaitRotations("n3", 12)

	// A worker holds up a rotation. Meanwhile all managers lose their power, and the leader stays off.
	c.must("n1", "cluster", "update", "--node-down-after", "1h")
	c.onNodes(c.Kill, "n4")
	c.must("n1", "cluster", "ca", "--rotate", "--detach")
	c.printsSoon("step 1 of 2: 3 of 4 nodes have the new root, waiting for n4", "cluster", "ca", "--pretty")
	c.refused("n2", 1, []string{"under way"}, "cluster", "ca", "--rotate")
	leader := c.bash("n1", `swarmnet node ls --format '{{if eq .ManagerStatus "Leader"}}{{.Hostname}}{{end}}'`)
	others := strings.Fields(strings.Replace("n1 n2 n3", leader, "", 1))
	c.onNodes(c.Kill, three...)
	c.onNodes(boot, others[0], others[1], "n4")
	c.awaitOutput(others[0], "swarmnet cluster ca --pretty", "step 2 of 2: 3 of 4 .* waiting for "+leader)
	c.onNodes(boot, leader)
	c.awaitRotations(leader, 13)

	// A manager misses a rotation and a recovery.
	c.must("n1", "cluster", "update", "--node-down-after", "2s")
	c.onNodes(c.Kill, "n3")
	c.must("n1", "cluster", "ca", "--rotate")
	c.onNodes(c.Kill, "n2")
	c.must("n1", "cluster", "init", "--force-new-cluster")
	c.onNodes(boot, "n2", "n3")
	c.awaitRotations("n1", 14)
	c.awaitOutput("n3", "swarmnet cluster info --format {{.Role}}", "worker")
}

// TestE2EExternalRoot begins with an intermediate from openssl, and shows what a rotation makes invalid.
func TestE2EExternalRoot(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "openssl")
	c, dir, addr := hosts(t, 3), t.TempDir(), lab.Addr("n1").String()+":4747"
	sh := func(script string, pieces ...string) string {
		t.Helper()
		return c.bash("n1", "cd "+dir+"\n"+script, pieces...)
	}
	join := func() []string {
		return []string{"cluster", "join", "--token", sh("swarmnet cluster join-token -q worker"), addr}
	}
	as := func(admin, args string) []string {
		return append([]string{"-H", addr, "--cert-path", dir + "/" + admin}, strings.Fields(args)...)
	}
	sh(`ca() { n=$1; shift; openssl req -x509 -nodes -subj /CN=$n -keyout $n.key -out $n "$@"; }
		ca company -newkey ed25519
		ca first -newkey rsa:2048 -CA company -CAkey company.key
		ca second -newkey ec -pkeyopt ec_paramgen_curve:P-384 -CA company -CAkey company.key
		cat company first | sed 's/$/\r/' | iconv -t UTF-16 >chain; cat second.key second company >both`)
	c.refused("n1", 2, []string{"--ca-key"}, "cluster", "init", "--ca-cert", dir+"/chain")
	c.refused("n1", 1, []string{"does not belong"},
		"cluster", "init", "--ca-cert", dir+"/chain", "--ca-key", dir+"/second.key")
	sh("swarmnet cluster init --ca-cert chain --ca-key <(cat first.key)")
	oldJoin := join()
	c.must("n2", oldJoin...)
	sh("swarmnet cluster ca --pretty", "CN=first", "external, issued by CN=company",
		sh("openssl x509 -in first -noout -fingerprint -sha256 | cut -d= -f2"))
	expiry := sh(`date -u +%FT%TZ -d "$(openssl x509 -in company -noout -enddate | cut -d= -f2)"`)
	c.bash("n2", "swarmnet doctor | grep root-ca", expiry)
	sh("swarmnet cluster admin-cert -o mine; swarmnet cluster admin-cert -o other; swarmnet cluster backup old")

	c.must("n3", as("other", "node ls")...)
	c.must("n3", as("mine", fmt.Sprintf("cluster ca --rotate --ca-cert %s/both --ca-key %[1]s/both", dir))...)
	c.must("n3", as("mine", "node ls")...)
	c.refused("n3", 1, []string{"root that was replaced", "admin-cert"}, as("other", "node ls")...)
	sh("swarmnet cluster admin-cert ls --format {{.Status}} | sort", "old-root\nvalid")
	sh("swarmnet events --since 1h --until 0s", "CA.Digest")
	sh("openssl verify -CAfile mine/ca.pem mine/cert.pem\n" +
		"openssl s_client -alpn h2 -verify_return_error -CAfile company -connect " + addr + " </dev/null")
	c.refused("n3", 1, []string{"a rotation of the root replaces the tokens"}, oldJoin...)
	if secret := oldJoin[3][strings.LastIndex(oldJoin[3], "-"):]; strings.HasSuffix(join()[3], secret) {
		t.Error("the token has kept its secret")
	}

	// The worker follows a new backup by itself, and an old one if it gets that one's token.
	sh("swarmnet cluster backup new; swarmnet cluster restore --force new")
	sh("swarmnet service create --name a --constraint node.hostname==n2 -- sleep 1000")
	sh("swarmnet cluster restore --force old")
	c.awaitOutput("n1", "cat "+c.Log("n2"), "restored from an older backup")
	c.must("n2", oldJoin...)
	sh("swarmnet service create --name b --constraint node.hostname==n2 -- sleep 1000")
	sh("swarmnet cluster ca --rotate --pretty", "made by the cluster", "State:     2 of ")
	c.must("n3", join()...)
}
