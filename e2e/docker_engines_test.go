package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

func upForEngines(t *testing.T) engineLab {
	t.Helper()
	c := engineLab{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}}
	c.do("n1", `swarmnet network create -d overlay --attachable --subnet 10.7.0.0/24 app
		swarmnet service create --name web --mode external --network app --publish 8080:80
		swarmnet service create --name db --network app --constraint node.hostname==n1 -- swarmnet whoami
		swarmnet run -d --name client --network app -- sleep 3600`)
	return c
}

// fails runs a script, which must fail for a reason.
func (c engineLab) fails(node, script, reason string) {
	c.t.Helper()
	r, err := c.runScript(c.inEngineDir(node, script))
	if r.Code == 0 || !strings.Contains(r.Stdout+r.Stderr, reason) {
		c.t.Errorf("%s: %s: got %v, want a failure with %q", node, script, err, reason)
	}
}

// named waits until a sandbox on n1 reaches a whoami server at an address by each name.
func (c engineLab) named(addr string, names ...string) {
	c.t.Helper()
	for _, name := range names {
		c.until("n1", "swarmnet exec client swarmnet probe get http://"+name, addr)
	}
}

// published waits until a port of a node leads to a number of servers, which see the client's own address.
func (c engineLab) published(node string, port, servers int) {
	c.t.Helper()
	url := fmt.Sprintf("http://%s:%d", lab.Addr(node), port)
	own := func(r probe.Reply) bool {
		return r.Err == "" && strings.HasPrefix(r.Answer.Client, lab.Addr(lab.Outside).String()+":")
	}
	labtest.Eventually(c.t, fmt.Sprintf("%d servers behind %s", servers, url), func() error {
		seen := map[string]bool{}
		for _, r := range c.ask(4*servers, url) {
			if !own(r) {
				return fmt.Errorf("%+v", r)
			}
			seen[r.Answer.Local] = true
		}
		if len(seen) != servers {
			return fmt.Errorf("answers from %v", seen)
		}
		return nil
	})
}

// nothingLeft waits until n2 has no sandbox, and nothing of one.
func (c engineLab) nothingLeft() {
	c.t.Helper()
	c.until("n2", `swarmnet diff
		swarmnet ps -aq >left; find /run/swarmnet -path '*/tasks/*' -o -path '*/netns/sb-*' >>left; absent . left`)
}
