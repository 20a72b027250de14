package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// Two workers lose only their sessions. The managers hide the protected task api, and replace its client web by a task
// that cannot reach it. The workers must keep serving with the tasks that they have, and must keep the policy.
func TestE2EWorkersWithoutSessionsKeepAProtectedService(t *testing.T) {
	long(t)
	t.Parallel()
	keepsProtectedService(t, binary)
}

func TestE2EWorkersOfTheReleaseAsLeaderKeepAProtectedService(t *testing.T) {
	slow(t)
	keepsProtectedService(t, releasedProgram(t, "SWARMNET_RELEASE"))
}

func keepsProtectedService(t *testing.T, leader string) {
	// n4 keeps its session, because the managers wait minutes if they lose most nodes at once.
	c := cluster{labtest.Up(t, lab.Config{Binary: leader, Managers: 1, Workers: 3}), t}
	l := &tablesLab{policyLab: policyLab{c}, manager: "n1"}
	if leader != binary {
		for _, n := range []string{"n2", "n3"} {
			l.succeeds(l.Stop(n, false))
			l.succeeds(l.StartVersion(t.Context(), n, binary))
			l.awaitNode(n, "ready")
		}
	}
	l.do("network create -d overlay --attachable app")
	l.serve("api", "n3", "--network app --allow-from web --on-node-loss wait")
	l.do("node update --label-add front=yes n2")
	const inFront = "service create --network app --constraint node.labels.front==yes "
	l.do(inFront + "--name web -p 8080:80 -- swarmnet probe serve --port 80")
	l.do(inFront + "--name blog --hostname blog-0 -- swarmnet whoami")
	l.do("node update --label-add front=yes n4") // for their successors
	web := policyClient{"n2", l.awaitRunning("web", 1)[0].ID}
	blog := policyClient{"n2", l.awaitRunning("blog", 1)[0].ID}
	l.do("cluster update --node-down-after 3s")
	serves := func() {
		t.Helper()
		l.answeredAs("api-0", web, "api:80")
		l.passesOnToAPI("n2")
		l.passesOnToAPI("n3")
		l.denied(blog, "api:80")
	}
	serves()

	workers := fmt.Sprintf("{ %s, %s }", lab.Addr("n2"), lab.Addr("n3"))
	l.sh("n1", nftRule("filter", "input", "ip saddr "+workers+" tcp dport 4747 drop"))
	l.awaitNode("n3", "down")
	for _, service := range []string{"web", "blog"} {
		l.awaitOutput("n1", "swarmnet service ps "+service, `n2 .*Orphaned`)
	}
	l.awaitTablesOfNow(8091, "n2", "n3")
	serves()

	t.Log("restarts of the daemons")
	for _, n := range []string{"n2", "n3"} {
		l.succeeds(l.Stop(n, true))
		l.succeeds(l.StartVersion(t.Context(), n, binary))
	}
	serves()
	l.awaitTablesOfNow(8092, "n2", "n3")
	serves()

	t.Log("a policy that the task's node cannot apply")
	l.succeeds(l.Stop("n3", true))
	l.do("service update -d --allow-from-rm web --allow-from-add shop api")
	l.refusesSoon(web, "api:80")
}

// awaitTablesOfNow waits until nodes have applied the managers' present state. It publishes a new service for that.
func (l *tablesLab) awaitTablesOfNow(port uint16, nodes ...string) {
	l.t.Helper()
	name := fmt.Sprint("marker", port)
	l.do("network create -d overlay " + name)
	l.serve(name, "n1", fmt.Sprintf("--network %s -p %d:80", name, port))
	for _, n := range nodes {
		l.answeredAs(name+"-0", outsideClient, portOf(n, port))
	}
}

// passesOnToAPI waits until ten requests in a row to the published port of web on a node get an answer from api.
func (l *tablesLab) passesOnToAPI(node string) {
	l.t.Helper()
	url := "http://" + portOf(node, 8080) + "/ask?url=http://api"
	labtest.Eventually(l.t, "web to reach api for a client of "+node, func() error {
		for answered := range 10 {
			out, err := l.Swarmnet(l.t.Context(), lab.Outside, "probe", "get", url)
			if err != nil {
				return fmt.Errorf("after %d answers: %w", answered, err)
			}
			if r := decode[[]probe.Reply](l.t, strings.TrimSpace(out))[0]; r.Err != "" {
				return fmt.Errorf("after %d answers: %s", answered, r.Err)
			}
		}
		return nil
	})
}
