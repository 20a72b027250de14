package e2e

import (
	"context"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// TestE2EPrometheus runs Prometheus with the files in deploy/, with shorter intervals. The alert for missing tasks
// fires and ends, and every panel of the Grafana dashboard has data.
func TestE2EPrometheus(t *testing.T) {
	slow(t)
	prometheus, promtool := interpreter(t, "prometheus", "--version"), interpreter(t, "promtool", "--version")
	check := func(input string, args ...string) {
		cmd := exec.Command(promtool, args...)
		cmd.Dir, cmd.Stdin = "../deploy/prometheus", strings.NewReader(input)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %v\n%s", cmd, err, out)
		}
	}
	check("", "check", "config", "prometheus.yml")
	check("", "test", "rules", "alerts_test.yml")
	c := clusterWithFlags(t, "--metrics-addr", ":9747")
	c.createWeb()
	for _, n := range threeNodes {
		check(c.must(n, "probe", "get", metricsURL+"/metrics")+"\n", "check", "metrics")
	}

	await := c.startPrometheus(prometheus)
	c.must("n1", "service", "create", "-d", "--name", "picky", "--constraint", "node.labels.a==b", "--", "sleep", "1000")
	const alert = `ALERTS{alertname="SwarmnetTasksMissing",service="picky",alertstate="firing"}`
	await(alert)
	c.must("n1", "node", "update", "--label-add", "a=b", "n2")
	await("absent(" + alert + ")")

	file, err := os.ReadFile("../deploy/grafana/swarmnet.json")
	if err != nil {
		t.Fatal(err)
	}
	type panel struct{ Targets []struct{ Expr string } }
	variables := strings.NewReplacer("$cluster", "swarmnet", "$node", ".*", "$__rate_interval", "1m")
	for _, p := range decode[struct{ Panels []panel }](t, string(file)).Panels {
		for _, target := range p.Targets {
			await(variables.Replace(target.Expr))
		}
	}
}

// startPrometheus starts Prometheus on the lab's outside host. await waits until a query has a result.
func (c cluster) startPrometheus(program string) (await func(query string)) {
	dir, intervals := c.t.TempDir(), regexp.MustCompile(`(_interval|for): \w+`)
	for _, name := range []string{"prometheus.yml", "alerts.yml"} {
		b, err := os.ReadFile("../deploy/prometheus/" + name)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), intervals.ReplaceAll(b, []byte("$1: 2s")), 0o644)
		}
		if err != nil {
			c.t.Fatal(err)
		}
	}
	var server sync.WaitGroup
	c.t.Cleanup(server.Wait)
	server.Go(func() {
		code, err := c.RunTo(c.t.Context(), io.Discard, c.t.Output(), lab.Command{Node: lab.Outside, Argv: []string{
			program, "--config.file", filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path", "/run/prometheus",
			"--web.listen-address", "127.0.0.1:9090", "--log.level", "warn",
		}})
		if context.Cause(c.t.Context()) == nil {
			c.t.Errorf("Prometheus has ended: status %d, %v", code, err)
		}
	})
	return func(query string) {
		c.t.Helper()
		c.awaitHTTP(lab.Outside, "http://127.0.0.1:9090/api/v1/query?query="+url.QueryEscape(query), `"value":`)
	}
}
