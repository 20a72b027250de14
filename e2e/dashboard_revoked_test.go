package e2e

import (
	"strings"
	"testing"
)

func TestE2ERevokedCertificateEndsTheDashboard(t *testing.T) {
	t.Parallel()
	curl := interpreter(t, "curl", "--version")
	c, dir := hosts(t, 1), t.TempDir()
	c.must("n1", "cluster", "init")
	c.must("n1", "cluster", "admin-cert", "--name", "rob", "--role", "read-only", "-o", dir+"/rob")
	output := c.logged("swarmnet --host 192.0.2.1:4747 --cert-path " + dir + "/rob dashboard --no-open")
	c.awaitOutput("n1", output, "Open this address")
	page := c.logged(curl + " -sSN --noproxy '*' " + strings.Fields(c.bash("n1", output))[0] + "v1/stream")
	c.awaitOutput("n1", page, "data: ")
	c.must("n1", "cluster", "admin-cert", "revoke", "rob")
	c.awaitOutput("n1", output, `was revoked.*\nstatus 1$`)
}
