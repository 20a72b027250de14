package e2e

import "testing"

// Runs cannot be updated or moved, so the usual messages do not fit them.
func TestE2EMessagesNameRuns(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.sh("n1", `echo hidden | swarmnet secret create key -; echo plain | swarmnet config create site -
		swarmnet service create --name web --update-monitor 1ms --constraint node.hostname==n2 \
			--secret key --config site -- sleep 1d`)
	finished := c.sh("n1", "swarmnet service run -d web true")
	backfill := c.sh("n1", "swarmnet service run -d web sleep 1d")
	c.awaitOutput("n1", "swarmnet service ps "+finished, "Complete")
	c.awaitOutput("n1", "swarmnet service ps "+backfill, "Running")

	t.Run("drain", func(t *testing.T) {
		cluster{c.Lab, t}.mustScript(script{
			node: "n1", text: "swarmnet node update --availability drain --dry-run n2 2>&1",
			pieces: []string{"run " + backfill + " stops"}, lacks: finished,
		})
	})
	t.Run("secrets and configs", func(t *testing.T) {
		c := cluster{c.Lab, t}
		refused := func(object, advice string) {
			t.Helper()
			c.mustScript(script{node: "n1", text: "swarmnet " + object + " 2>&1", status: 1, pieces: []string{advice}})
		}
		refused("secret rm key", "in use by service web: take it away")
		c.sh("n1", "swarmnet service update --secret-rm key --config-rm site web")
		refused("secret rm key", "`swarmnet service rm "+min(finished, backfill)+" "+max(finished, backfill)+"`")
		c.sh("n1", "swarmnet service rm "+backfill)
		refused("config rm site", "`swarmnet service rm "+finished+"`")
		c.sh("n1", "swarmnet service rm "+finished+"; swarmnet secret rm --force key; swarmnet config rm --force site")
	})
}
