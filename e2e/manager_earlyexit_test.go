package e2e

import "testing"

// The policy on-failure does not restart a server that exits with 0, so nothing serves its port.
func TestE2EServerThatExitsWithZeroFailsItsCommand(t *testing.T) {
	t.Parallel()
	c := managerWithWorkers(t, 0)
	exits := func(status int, line string, pieces ...string) {
		t.Helper()
		c.mustScript(script{node: "n1", text: line + " 2>&1", status: status, pieces: pieces})
	}
	const (
		create    = "swarmnet service create --verify 5s --restart-condition "
		breakWeb  = "swarmnet service update --verify 5s --env-add USAGE=1 --update-failure-action "
		server    = ` -- sh -c '[ -z "$USAGE" ] || exit 0; exec swarmnet whoami'`
		succeeded = "its tasks have ended with success"
	)
	exits(0, "swarmnet service create --name web --restart-condition on-failure -p 8080:80"+server)
	exits(1, breakWeb+"rollback web", "rolled back", "exit status 0")
	c.answers(web("n1"))
	exits(1, breakWeb+"pause web", "update paused", "exit status 0")
	exits(1, "swarmnet doctor", "nothing serves its published ports", "--restart-condition none")
	exits(0, "swarmnet service update --restart-condition none web", succeeded)

	exits(1, create+"on-failure --name new -p 8081:80 -- true", "does not keep running", "exit status 0")
	exits(0, create+"on-failure --name migrate -- true", succeeded)
	exits(0, create+"any --restart-delay 1h --name nightly -p 8082:80 -- true", succeeded)
}
