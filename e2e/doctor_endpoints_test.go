package e2e

import (
	"strings"
	"testing"
)

// A worker shows its endpoints and their sources: with a session, without one, after a restart, and after the heal.
// doctor, trace and the metrics say when it follows gossip.
func TestE2ENodeShowsItsEndpoints(t *testing.T) {
	long(t)
	t.Parallel()
	l := upTables(t, "--subnet 10.9.0.0/24")
	l.do("network create -d overlay back")
	l.serve("db", "n2", "--network back -p mode=host,published=9000,target=80")
	const sources = "swarmnet network endpoints --format '{{.Name}} {{.Source}}' app | sort | xargs"
	saysNothingOfTables := func() {
		t.Helper()
		l.awaitMetrics([]string{"n3"}, "gossip_tables_followed = 0")
		l.lacks("n3", "swarmnet trace box web:80", "tables")
		for _, node := range []string{"n1", "n3"} {
			l.healthy(node)
			l.lacks(node, "swarmnet doctor", "gossip tables")
		}
	}

	l.awaitOutput("n3", "swarmnet network endpoints app 2>&1",
		`(?s)web\.1 +10\.9\.0\.3 +02:42:0a:09:00:03 +n2 +192\.0\.2\.2 +ready +session +8080->80/tcp \(ingress\)\n`+
			`.*session with 192\.0\.2\.1:4747\. Gossip: revision \d+, from n1\.$`)
	l.awaitOutput("n3", "swarmnet network endpoints back", `db\.1 .* n2 .* ready +gossip +9000->80/tcp \(host\)`)
	l.awaitOutput("n1", strings.Replace(sources, "endpoints", "endpoints --node n3", 1), "^box session web.1 session$")
	l.sh("n3", "swarmnet __complete network endpoints b", "back\n")
	l.refused("n3", 1, []string{"no such network", "app, back, ingress"}, "network", "endpoints", "nosuch")
	l.refused("n3", 1, []string{"only on this node", "network inspect bridge"}, "network", "endpoints", "bridge")
	saysNothingOfTables()

	l.cutFrom("n1")
	l.followsUpdate()
	l.awaitOutput("n3", sources, "^box session web.1 gossip$")
	l.awaitOutput("n3", "swarmnet network endpoints 2>&1", "no session. Gossip: .* from n1. The node follows gossip")
	l.sh("n3", "swarmnet trace box web:80", "this node follows gossip")
	l.diagnoses("n3", 1, "tables note this node follows the gossip tables, because it has no session")
	l.awaitMetrics([]string{"n3"}, "gossip_tables_followed = 1", "gossip_tables_applied_total > 0")

	l.succeeds(l.Stop("n2", false)) // no gossip reaches n3 any more
	l.succeeds(l.Stop("n3", true))
	l.succeeds(l.Start(t.Context(), "n3"))
	l.awaitOutput("n3", sources, "^box disk web.1 disk$")

	l.succeeds(l.Start(t.Context(), "n2"))
	l.succeeds(l.Heal("n3"))
	l.awaitOutput("n3", sources, "^box session web.1 session$")
	saysNothingOfTables()
}
