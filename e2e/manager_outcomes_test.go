package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// TestE2EOutcomes lets one task make the usual mistakes. Flows and metrics count them, and doctor explains each. The
// virtual machine runs it over IPVS.
func TestE2EOutcomes(t *testing.T) {
	long(t)
	t.Parallel()
	c := newPolicyLab(t)
	c.do("network create -d overlay --subnet 10.8.0.0/24 front")
	c.service("api", policyOnWorker+"--network front --publish 8080:80")
	c.service("guarded", policyOnWorker+"--network front --allow-from api")
	c.service("ledger", "--network app")
	shop := c.service("shop", "--constraint node.hostname==n1 --network front")[0]
	ask := func(to, timeout string) {
		c.do("exec " + shop.task + " -- swarmnet probe ask --count 3 --timeout " + timeout + " http://" + to)
	}
	outside := at6(lab.Addr(lab.Outside), 9)
	for _, to := range []string{"api", "127.0.0.1", "api:8080", "127.0.0.1:8080", outside} {
		ask(to, "1m")
	}
	ask(c.vipsAt80("guarded")[0], "500ms")

	want := map[string]string{
		"api:80": "3 accepted: answered", "api:8080": "3 accepted: reset", "127.0.0.1:8080": "3 accepted: reset",
		"outside:9": "3 accepted: reset", "guarded:80": "3 refused: unanswered",
	}
	labtest.Eventually(t, "the outcomes", func() error {
		type row struct {
			To, Verdict, Outcome string
			Port, Connections    int
		}
		got := map[string]string{}
		for _, r := range lines[row](t, c.do("flows --by-service --format json -f protocol=tcp")) {
			got[fmt.Sprint(r.To, ":", r.Port)] += fmt.Sprint(r.Connections, " ", r.Verdict, ": ", r.Outcome)
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("%q, want %q", got, want)
		}
		return nil
	})
	c.says("n1", "flows", 0, "--outcomes shows which")
	c.says("n1", "flows --outcomes -f port=8080", 0, "   reset\n")
	c.says("n1", "probe get http://127.0.0.1:9747/metrics", 0,
		`swarmnet_flow_outcomes_total{from="shop",outcome="reset",to="api"} 3`)

	ask("ledger", "1m")
	ask("apii", "1m")
	c.says("n1", "flows -f verdict=unresolved", 0, "ledger")
	explains := func(service string, status int, want ...string) {
		t.Helper()
		labtest.Eventually(t, "the findings of "+service, func() error {
			all, code := c.look("n1", "doctor", service)
			all = slices.DeleteFunc(all, func(v verdict) bool { return v.Check != "connect" && v.Check != "name" })
			for _, line := range want {
				level, text, _ := strings.Cut(line, ": ")
				says := func(v verdict) bool { return v.Verdict == level && strings.Contains(v.Found+v.Cure, text) }
				if !slices.ContainsFunc(all, says) {
					return fmt.Errorf("no %q in %+v", line, all)
				}
			}
			if code != status || len(all) != len(want) {
				return fmt.Errorf("status %d with %+v", code, all)
			}
			return nil
		})
	}
	const published = "3 of 3 connections to api:8080 were refused. " +
		"8080 is the published port; inside the network use api:80"
	findings := []string{
		"note: --allow-from-add shop guarded", "wrong: " + published, "note: to reach api:80",
		"note: " + outside + " were refused", "wrong: --network-add app shop", "note: did you mean api?",
	}
	explains("shop", 1, findings...)
	explains("api", 0, "note: "+published)
	c.do("service update --allow-from-add shop guarded") // shop has not tried again, but the trace succeeds
	explains("guarded", 0)
}
