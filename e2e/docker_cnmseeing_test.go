package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

func TestE2EDoctor(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	labtest.Eventually(t, "a healthy node to be found so", func() error { // the cluster has just started
		if got, status := c.look("n1", "doctor"); status != 0 || len(got) < 10 {
			return fmt.Errorf("status %d, %+v", status, got)
		}
		return nil
	})
	// wrong causes a fault until doctor reports it. It may have to repeat that, because the daemon may repair the
	// fault before doctor looks.
	wrong := func(what, check, cure string, breakIt func()) {
		t.Helper()
		labtest.Eventually(t, "doctor to find "+what, func() error {
			breakIt()
			got, status := c.look("n1", "doctor", "-q")
			for _, f := range got {
				if f.Verdict == "wrong" && f.Check == check && strings.Contains(f.Cure, cure) && status == 1 {
					return nil
				}
			}
			return fmt.Errorf("status %d, %+v", status, got)
		})
	}
	wrong("forwarding off", "forwarding", "daemon turns it on again", func() {
		c.sysctl("n1", "net/ipv4/ip_forward", "1") // only a change reaches the interfaces
		c.sysctl("n1", "net/ipv4/ip_forward", "0")
	})
	c.sysctl("n1", "net/ipv4/ip_forward", "1")
	wrong("a node cut off", "node", "check that the node is up", func() {
		if err := c.Cut("n3"); err != nil {
			t.Fatal(err)
		}
	})
	if err := c.Heal("n3"); err != nil {
		t.Fatal(err)
	}
	wrong("no daemon", "daemon", "swarmnet daemon", func() {
		if err := c.Stop("n1", true); err != nil {
			t.Fatal(err)
		}
	})
}

func TestE2ETrace(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "app")
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "back")
	c.must("n1", "service", "create", "--name", "web", "--replicas", "3", "--network", "app", "-p", "8080:80", "--", "swarmnet", "whoami")
	c.box("box", "--network", "app")
	c.box("other", "--network", "back")
	c.box("old", "--network", "app")
	c.must("n1", "stop", "-t", "0", "old")
	c.must("n3", "run", "-d", "--name", "far", "--network", "app", "--", "swarmnet", "whoami")
	end := func(step, why string, args ...string) {
		t.Helper()
		labtest.Eventually(t, fmt.Sprintf("trace %v to end at %s, since %s", args, step, why), func() error {
			got, status := c.look("n1", append([]string{"trace"}, args...)...)
			if len(got) > 0 && status == 1 {
				if last := got[len(got)-1]; last.Step == step && last.Verdict == "failed" && strings.Contains(last.Why, why) {
					return nil
				}
			}
			return fmt.Errorf("status %d, %+v", status, got)
		})
	}
	whole := func(args ...string) {
		t.Helper()
		labtest.Eventually(t, fmt.Sprintf("trace %v to find a way", args), func() error { // names and rules of other nodes arrive a moment later
			if got, status := c.look("n1", append([]string{"trace"}, args...)...); status != 0 || len(got) == 0 || got[len(got)-1].Step != "probe" {
				return fmt.Errorf("status %d, %+v", status, got)
			}
			return nil
		})
	}
	whole("box", "web:80")
	whole("box", "far:80")
	whole("box", ":8080")
	end("name", "has that name", "box", "nothing")
	end("name", "is not running", "box", "old")
	end("from", "swarmnet start old", "old", "web")
	end("name", "network connect app other", "other", "web")
	if err := c.Cut("n3"); err != nil {
		t.Fatal(err)
	}
	end("probe", "node n3 does not answer gossip probes: it is down or cut off", "box", "far:80")
}

func TestE2EAttachableNetworks(t *testing.T) {
	t.Parallel()
	c := up(t)
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "app")
	c.must("n1", "network", "create", "-d", "overlay", "closed")
	c.refused("n2", 125, []string{"closed", "not attachable"}, "run", "-d", "--name", "a", "--network", "closed", "--", "sleep", "1000")
	c.refused("n2", 125, []string{"ingress"}, "run", "-d", "--name", "a", "--network", "ingress", "--", "sleep", "1000")
	c.must("n2", "run", "-d", "--name", "a", "--network", "app", "--", "sleep", "1000")
	c.refused("n1", 1, []string{"app", "container a on node n2"}, "network", "rm", "app")
	// While it runs, sandboxes of other nodes can resolve its name.
	c.box("box", "--network", "app")
	resolves := func(want bool) {
		t.Helper()
		labtest.Eventually(t, fmt.Sprintf("the name to resolve: %t", want), func() error {
			if got := c.resolve("box", "a").Answers; (len(got) > 0) != want {
				return fmt.Errorf("it resolves to %v", got)
			}
			return nil
		})
	}
	resolves(true)
	c.must("n2", "stop", "-t", "0", "a")
	resolves(false)
	c.must("n2", "start", "a")
	resolves(true)
	// A sandbox that is removed automatically releases its addresses.
	c.must("n2", "run", "-d", "--rm", "--name", "short", "--network", "app", "--", "sleep", "0.1")
	labtest.Eventually(t, "nobody to hold an address for what has gone", func() error {
		if held := c.holders("app"); slices.ContainsFunc(held, func(h holderRow) bool { return h.Name == "short" }) {
			return fmt.Errorf("%+v", held)
		}
		return nil
	})
	c.must("n1", "rm", "-f", "box")
	c.must("n2", "rm", "-f", "a")
	c.must("n1", "network", "rm", "app")
}
