package e2e

import (
	"os"
	"strings"
	"testing"
)

// TestE2ECrashLoopLeavesEvidence has a task fail with status 7, and nine more with status 1.
func TestE2ECrashLoopLeavesEvidence(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.must("n1", "cluster", "init")
	c.must("n1", "service", "create", "-d", "--name", "app", "--restart-delay", "1ms", "--restart-max-attempts", "9",
		"--", "sh", "-c", "mkdir "+t.TempDir()+"/damage && exit 7")
	c.awaitMetrics([]string{"n1"}, `service_task_failures_total{service="app"} = 10`)
	explains := func() {
		c.awaitOutput("n1", "swarmnet service ps app --format '{{.Error}}' 2>/dev/null",
			`^(exit status 1\n){5}exit status 7$`)
		c.awaitOutput("n1", pastEvents+"-f severity=failure --format '{{.Node}} {{.ExitCode}} {{.Cause}}'",
			`^n1 7 exited(\nn1 1 exited){9}$`)
		c.sh("n1", pastEvents, "state=failed; failed on n1: exit status 7\n")
		log, err := os.ReadFile(c.Log("n1"))
		c.succeeds(err)
		if n := strings.Count(string(log), "a task has failed"); n != 10 {
			t.Errorf("%d failures are logged:\n%s", n, log)
		}
	}
	explains()
	c.stopDaemon("n1")
	c.startDaemon("n1")
	c.awaitMetrics([]string{"n1"}, `service_task_failures_total{service="app"} = 0`)
	explains()
}

// TestE2EAdminCertificatesWarnBeforeTheyExpire follows certificates through the last quarter of their lives.
func TestE2EAdminCertificatesWarnBeforeTheyExpire(t *testing.T) {
	slow(t)
	c, dir := hosts(t, 1), t.TempDir()+"/"
	c.must("n1", "cluster", "init")
	for _, name := range []string{"gone", "late", "ci"} {
		c.must("n1", "cluster", "admin-cert", "--name", name, "--role", "operator", "--expiry", "40s", "-o", dir+name)
	}
	as := func(name string) string { return "--host 192.0.2.1:4747 --cert-path " + dir + name + " service ls -q" }
	c.lacks("n1", "swarmnet "+as("ci")+" 2>&1; swarmnet doctor", "admin-cert")
	c.awaitOutput("n1", "swarmnet "+as("ci")+" 2>&1 >/dev/null",
		"^[Ww]arning: the certificate of ci expires at .*`swarmnet cluster admin-cert renew ci`.*$")
	c.must("n1", "cluster", "admin-cert", "revoke", "gone")
	c.refused("n1", 1, []string{"revoked"}, strings.Fields(as("gone"))...)
	c.refused("n1", 1, []string{"revoked"}, "cluster", "admin-cert", "renew", "gone", "-o", dir+"new")
	c.awaitOutput("n1", "swarmnet doctor", "renew ci")
	c.awaitMetrics([]string{"n1"}, `admin_certificate_expiry_timestamp_seconds{name="ci"} > 0`)

	c.must("n1", "cluster", "admin-cert", "renew", "ci", "-o", dir+"new")
	c.sh("n1", "swarmnet cluster admin-cert ls -f name=ci --format '{{.Role}}'", "operator\noperator")
	out := c.sh("n1", "swarmnet "+as("new")+" 2>&1; swarmnet doctor", "renew late")
	if strings.Count(out, "admin-cert renew") != 1 {
		t.Errorf("a renewed or revoked certificate warns:\n%s", out)
	}
	c.awaitOutput("n1", "swarmnet doctor", "the certificate of late expired")
	c.refused("n1", 1, []string{"ran out", "renew late"}, strings.Fields(as("late"))...)

	c.must("n1", "cluster", "admin-cert", "--name", "ci", "-o", dir+"full")
	c.refused("n1", 1, []string{"different roles"}, "cluster", "admin-cert", "renew", "ci", "-o", dir+"none")
}
