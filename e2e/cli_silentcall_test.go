package e2e

import "testing"

// gRPC ends a connection at the fourth keepalive that the server has not allowed, which would be after 40 s.
func TestE2EASilentCallStaysOpen(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 0)
	c.must("n1", "run", "-d", "--name", "quiet", "--", "swarmnet", "whoami")
	c.must("n1", "exec", "quiet", "--", "sleep", "48")
}
