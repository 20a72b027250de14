package e2e

import "testing"

// TestE2EFinishedWorkIsNotMissing looks at a job, a service that is not restarted, and a failed run.
func TestE2EFinishedWorkIsNotMissing(t *testing.T) {
	slow(t)
	c := hosts(t, 1, "--metrics-addr", "127.0.0.1:9323")
	c.sh("n1", `swarmnet cluster init
		swarmnet service create -d --name web -- sleep 1d
		swarmnet service create -d --name seed --restart-condition none -- true
		swarmnet service create --name migrate --mode replicated-job -- true
		swarmnet service run -d web false`)
	b := c.browser("n1")
	url, _ := c.dashboard("n1")
	b.open(url)
	for _, row := range []string{"migrate replicated-job completed 1 / 1", "seed completed 1 / 1", "run failed"} {
		b.shows("#services", row)
	}
	b.shows("#totals", "Tasks running 1 / 1 none missing")
	b.shows("#events", `service migrate created .*by \S+ on n1`)
	b.await(`$$("#services .failed, #services .warning, #problems .failed").length == 0`)
	c.awaitOutput("n1", "swarmnet doctor --format '{{.Verdict}} {{.Object}}' | grep -c '^wrong.*web'", "^0$")
	c.sh("n1", "swarmnet probe get http://127.0.0.1:9323/metrics", `tasks_desired{service="web"} 1`,
		`tasks_desired{service="migrate"} 0`, `tasks_desired{service="seed"} 0`)
}
