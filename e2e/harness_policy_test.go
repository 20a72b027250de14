package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// policyLab is a manager and a worker with the network app, which has both families.
type policyLab struct{ cluster }

func newPolicyLab(t *testing.T) policyLab {
	cfg := lab.Config{Binary: binary, Managers: 1, Workers: 1, Underlay: lab.Underlay{IPv6: true}}
	c := policyLab{cluster{labtest.Up(t, cfg), t}}
	c.do("cluster update --node-down-after 10m")
	c.do("network create -d overlay --attachable --ipv6 --subnet 10.9.0.0/24 app")
	return c
}

func (c policyLab) do(line string) string {
	c.t.Helper()
	return c.must("n1", strings.Fields(line)...)
}

// policyClient is a task or sandbox on a node, or the node itself.
type policyClient struct{ node, task string }

// service creates a service of whoami servers and returns its tasks, ordered by node.
func (c policyLab) service(name, flags string) (tasks []policyClient) {
	c.t.Helper()
	c.do("service create --name " + name + " " + flags + " -- swarmnet whoami")
	for _, r := range c.runningTasks("n1", name) {
		tasks = append(tasks, policyClient{r.Node, r.ID})
	}
	slices.SortFunc(tasks, func(a, b policyClient) int { return strings.Compare(a.node, b.node) })
	return tasks
}

// replies asks each HOST:PORT over TCP and over UDP.
func (c policyLab) replies(from policyClient, timeout time.Duration, to []string) (out []probe.Reply) {
	c.t.Helper()
	tcp := fmt.Sprintf("ask --count %d http://%s", len(to), strings.Join(to, " http://"))
	for _, ask := range []string{tcp, "udp " + strings.Join(to, " ")} {
		line := fmt.Sprintf("probe %s --timeout %s", ask, labtest.Patience(timeout))
		if from.task != "" {
			line = "exec " + from.task + " -- swarmnet " + line
		}
		out = append(out, decode[[]probe.Reply](c.t, c.must(from.node, strings.Fields(line)...))...)
	}
	return out
}

// allowed waits until all targets answer a client. A datagram may be lost on a new path.
func (c policyLab) allowed(from policyClient, to ...string) {
	c.t.Helper()
	labtest.Eventually(c.t, fmt.Sprint(from, " to be allowed"), func() error {
		for _, r := range c.replies(from, 2*time.Second, to) {
			if r.Err != "" {
				return fmt.Errorf("%s: %s", r.URL, r.Err)
			}
		}
		return nil
	})
}

func (c policyLab) denied(from policyClient, to ...string) {
	c.t.Helper()
	for _, r := range c.replies(from, 100*time.Millisecond, to) {
		if r.Err == "" {
			c.t.Errorf("%s answers %v, which it sees as %s", r.URL, from, r.Answer.Client)
		}
	}
}

// says checks the exit status of a command, and a piece of its output.
func (c policyLab) says(node, line string, status int, piece string) {
	c.t.Helper()
	r, err := c.runScript(script{node: node, text: "swarmnet " + line, status: status})
	if err != nil || !strings.Contains(r.Stdout+r.Stderr, piece) {
		c.t.Errorf("%s: %v, want %q:\n%s%s", line, err, piece, r.Stdout, r.Stderr)
	}
}

const (
	policyOnWorker = "--constraint node.hostname==n2 "
	policyHostPort = "-p mode=host,published=8090,target=80 -p mode=host,published=8090,target=80,protocol=udp "
	policyMeshPort = "-p 8080:80 -p 8080:80/udp "
)
