package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

// awaitHTTP waits until the answer to a request, or its error, contains a text.
func (c cluster) awaitHTTP(node, url, text string) {
	c.t.Helper()
	labtest.Eventually(c.t, url+" to say "+text, func() error {
		r, err := c.Run(c.t.Context(), node, "swarmnet", "probe", "get", url)
		if err == nil && !strings.Contains(r.Stdout+r.Stderr, text) {
			err = fmt.Errorf("%+v", r)
		}
		return err
	})
}

// clusterWithFlags returns a cluster of three managers whose daemons have these flags.
func clusterWithFlags(t *testing.T, flags ...string) cluster {
	c := hosts(t, 3, flags...)
	c.must("n1", "cluster", "init")
	token := c.must("n1", "cluster", "join-token", "-q", "manager")
	for _, n := range threeNodes[1:] {
		c.must(n, "cluster", "join", "--token", token, lab.Addr("n1").String())
	}
	if err := c.WaitFormed(t.Context(), 3, 3, testwait.Limit); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestE2EMetrics follows a cluster by its metrics until it loses its quorum. No log record has a key twice.
func TestE2EMetrics(t *testing.T) {
	alsoRaced()
	long(t)
	t.Parallel()
	c := clusterWithFlags(t, "--log-format", "json", "--log-level", "debug")
	c.createWeb()
	c.must("n1", "service", "update", "--affinity", "client-ip", "web")
	c.must("n1", "address", "create", "--ip", front4.String(), "front")
	c.must("n1", "cluster", "backup", "/run/cluster.backup")
	c.must("n1", "service", "create", "-d", "--name", "late", "--constraint", "node.labels.a==b", "--", "true")
	c.must("n1", "network", "create", "own")
	c.must("n1", "cluster", "admin-cert", "-o", t.TempDir()+"/admin")
	c.box("box", "--network", "own")
	c.resolve("box", "box")
	c.must("n1", "exec", "box", "--", "swarmnet", "probe", "get", web("n1"))
	c.agree("n2")
	c.damage("n2", "flush-tables", everywhere)
	c.agree("n2")
	c.answers(web("n1")) // the counters of the earlier connections may all have been in those tables
	sums := c.awaitMetrics(threeNodes,
		"raft_is_leader = 1", "raft_has_quorum = 3", "raft_disk_full = 0", "raft_leader_changes_total > 2",
		"raft_applied_index > 30", "raft_sync_duration_seconds_count > 30",
		`raft_proposal_duration_seconds_count{result="ok"} > 5`, "task_start_duration_seconds_count > 0",
		`cluster_nodes{availability="active",role="manager",state="ready"} = 3`,
		`service_tasks_desired{service="web"} = 3`, `service_tasks{service="web",state="running"} = 3`,
		`network_addresses{network="app",state="used"} = 4`, `network_addresses{network="app",state="free"} = 249`,
		`service_balancing_unmet_nodes{affinity="client-ip",balance="auto",prefer="",service="web"} = 0`,
		`floating_held{address="front"} = 1`, `fault{check="placement",kind="service",name="late"} = 1`,
		"agent_connected = 3", `gossip_members{state="alive"} = 6`, "path_mtu_bytes = 4500",
		"gossip_tables_followed = 0",
		`sandboxes{state="running"} = 4`, `dns_queries_total{result="local"} > 0`, "drift_repaired_total > 0",
		`reconcile_duration_seconds_count{part="sandboxes"} > 3`, `reconcile_failures{part="networks"} = 0`,
		`conntrack_entries{namespace="host"} > 0`, `conntrack_entries{namespace="fabric"} > 0`,
		`conntrack_dropped_packets_total{namespace="fabric"} > -1`,
		`flow_connections_total{from="(outside)",to="web",verdict="accepted"} > 0`,
		`flow_outcomes_total{from="(sandbox)",outcome="answered",to="(node)"} > 0`,
		`network_packets_dropped_total{direction="transmit",network="app"} > -1`)
	for _, d := range metrics.Catalog {
		if !strings.Contains(fmt.Sprint(sums), d.Name) {
			t.Errorf("no node has %s", d.Name)
		}
	}
	c.awaitHTTP("n1", metricsURL+"/readyz", "ok\n")

	if err := c.Kill("n3"); err != nil {
		t.Fatal(err)
	}
	c.awaitMetrics(threeNodes[:2], `cluster_nodes{availability="active",role="manager",state="ready"} = 2`)
	c.stopDaemon("n2")
	c.awaitMetrics(threeNodes[:1], "raft_has_quorum = 0", "raft_is_leader = 0")
	c.awaitHTTP("n1", metricsURL+"/readyz", "status 503")
	c.awaitHTTP("n1", metricsURL+"/healthz", "ok\n")

	log, err := os.ReadFile(c.Log("n1"))
	if err != nil || !strings.Contains(string(log), `"peer":`) {
		t.Fatalf("the log names no peer: %v", err)
	}
	for line := range strings.Lines(whole(string(log))) {
		if err := uniqueKeys(line); err != nil {
			t.Errorf("%v: %s", err, line)
		}
	}
}

// uniqueKeys returns an error unless a line is a JSON object with each key once.
func uniqueKeys(line string) error {
	d := json.NewDecoder(strings.NewReader(line))
	if first, _ := d.Token(); first != json.Delim('{') {
		return errors.New("not a JSON object")
	}
	for keys := []json.Token{}; d.More(); {
		key, err := d.Token()
		if err = errors.Join(err, d.Decode(new(any))); err != nil {
			return err
		}
		if slices.Contains(keys, key) {
			return fmt.Errorf("%v is there twice", key)
		}
		keys = append(keys, key)
	}
	return nil
}

// TestE2EMetricsAddr shows that a port in use stops a daemon only if the user has chosen it.
func TestE2EMetricsAddr(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1, "--metrics-addr", "")
	c.awaitHTTP("n1", metricsURL, "refused")
	c.stopDaemon("n1")
	c.start("n1", "whoami", "--port", "9747")
	c.answers(port("n1", 9747))
	for addr, why := range map[string]string{":9747": "in use", "127.0.0.1": "ADDRESS:PORT", ":70000": "65535"} {
		c.refused("n1", 1, []string{"--metrics-addr", why},
			"daemon", "--log-level", "error", "--data-dir", t.TempDir(), "--metrics-addr", addr)
	}
	c.startDaemon("n1")
	c.must("n1", "cluster", "init")
	if log, err := os.ReadFile(c.Log("n1")); !strings.Contains(string(log), "running without metrics") {
		t.Errorf("no warning: %v\n%s", err, log)
	}
}
