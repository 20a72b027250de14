package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/model"
)

// A manager and a worker lose their addresses for a while. No other node reaches their second ones.
func TestE2ENodesReturnToTheirAddresses(t *testing.T) {
	slow(t)
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Workers: 1}), t}
	c.must("n1", "service", "create", "--name", "web", "--mode", "global", "-p", "8080:80", "--", "swarmnet", "whoami")
	own := map[string]string{"n2": "192.0.2.2", "n4": "192.0.2.4"}
	second := map[string]string{"n2": "198.51.100.2", "n4": "203.0.113.4"}
	for n := range own {
		c.stopDaemon(n)
		c.startDaemon(n, "--advertise-addr=")
	}
	c.know(own)
	for n := range own {
		c.sh(n, fmt.Sprintf("ip addr add %s/24 dev eth0; ip addr del %s/24 dev eth0", second[n], own[n]))
	}
	for n := range own {
		c.awaitOutput(n, "cat /run/swarmnet/data-dir/node.json", second[n])
		c.awaitOutput("n1", "swarmnet node inspect --format '{{.Status.State}}' "+n, "(?i)down")
	}
	for n := range own {
		c.sh(n, "ip addr add "+own[n]+"/24 dev eth0")
	}
	c.know(own)
	for n := range own {
		labtest.Eventually(t, "all tasks to answer through "+n, func() error {
			out, _ := c.Swarmnet(t.Context(), lab.Outside, "probe", "ask", "--count", "60", web80(n, 8080))
			return answeredBy(out, 4)
		})
	}
}

func TestE2EDoctorRemovesTheVoterOfAReinstalledHost(t *testing.T) {
	slow(t)
	c := up(t)
	old := model.ShortID(strings.TrimSpace(c.must("n1", "node", "inspect", "--format", "{{.ID}}", "n3")))
	token := c.must("n1", "cluster", "join-token", "-q", "manager")
	c.must("n3", "daemon", "reset", "--force", "--data-dir", c.stopForReset("n3"))
	c.startDaemon("n3")
	c.must("n3", "cluster", "join", "--token", token, "192.0.2.1")
	c.diagnoses("n1", 1, "node wrong n3 .* has joined again .* fix: `swarmnet node demote "+old+"` removes")
	c.must("n1", "node", "demote", old)
	c.diagnoses("n1", 0, "node ok")
}

// The task's host has no IPv6, and its fabric no default route for it. Replies still reach the clients of other nodes.
func TestE2EHostWithIPv6DisabledServesIPv6Clients(t *testing.T) {
	slow(t)
	c := withFrontOverIPv4(t, 1, 1, onWorkers)
	c.sysctl("n1", "net/ipv6/conf/all/disable_ipv6", "1")
	c.awaitOutput("n1", "swarmnet exec web.1 -- swarmnet probe get http://[2001:db8::2] 2>&1", "network is unreachable")
	for _, url := range frontURLs() {
		c.answers(url)
	}
	c.agree("n1")
}
