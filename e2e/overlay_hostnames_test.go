package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

func TestE2EStableHostnames(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	sh := func(line string) string { t.Helper(); return c.must("n1", strings.Fields(line)...) }
	sh("network create -d overlay --attachable app")
	c.box("asker", "--network", "app")
	c.must("n1", "service", "create", "--name", "db", "--replicas", "3", "--network", "app", "--update-parallelism", "0",
		"--update-monitor", "1ms", "--hostname", "n-{{.Task.Slot}}", "--env", "ID={{.Task.Slot}} {{.Own}}",
		"--container-label", "at={{.Node.Hostname}}", "--", "swarmnet", "whoami")
	var seen []string
	for _, change := range []string{"ps", "service update --force db"} {
		sh(change)
		for _, node := range three {
			for _, id := range strings.Fields(c.must(node, "ps", "-q", "--filter", "label=at="+node)) {
				got := strings.Fields(c.must(node, "exec", id, "--", "sh", "-c", "echo $ID; getent hosts $(uname -n)"))
				if len(got) != 4 || got[1] != "{{.Own}}" || got[3] != "n-"+got[0] {
					t.Fatalf("a task on %s has %q", node, got)
				}
				c.resolvesIn("asker", got[3], got[2])
				seen = append(seen, got[3])
			}
		}
	}
	slices.Sort(seen)
	if fmt.Sprint(seen) != "[n-1 n-1 n-2 n-2 n-3 n-3]" {
		t.Errorf("the tasks were %v", seen)
	}
	vip := c.resolve("asker", "db").Answers
	c.must("n2", "run", "-d", "--network", "app", "--hostname", "db", "--", "sleep", "1000")
	c.must("n2", "run", "-d", "--name", "far", "--network", "app", "--hostname", "Lone.example", "--", "sleep", "1000")
	c.resolvesIn("asker", "lone.example", c.addr("far", "app"))
	c.names("asker", "db", vip...)
	c.refused("n1", 1, []string{"unknown placeholder", "{{.Task.Slot}}"}, "service", "update", "--hostname", "{{.Slot}}", "db")
}

func TestE2ENamesDifferInMoreThanCase(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.must("n1", "cluster", "init")
	c.must("n1", "network", "create", "one")
	c.must("n1", "network", "create", "-d", "overlay", "two")
	for _, name := range []string{"one", "two"} {
		for _, driver := range []string{"bridge", "overlay"} {
			c.refused("n1", 1, []string{name}, "network", "create", "-d", driver, strings.ToUpper(name))
		}
	}
	c.box("box")
	c.refused("n1", 125, []string{"DNS", "rm box"}, "run", "--name", "Box", "--", "true")
	c.must("n1", "rename", "box", "Box")
}

func TestE2EGoneTasksRefuse(t *testing.T) {
	long(t)
	t.Parallel()
	c := up(t)
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "--ipv6", "app")
	c.must("n1", "service", "create", "--name", "web", "--replicas", "3", "--endpoint-mode", "dnsrr", "--network", "app", "--", "swarmnet", "whoami")
	c.box("asker", "--network", "app")
	var addrs []string
	labtest.Eventually(t, "all tasks to be known", func() error {
		addrs = append(c.resolve("asker", "web").Answers, c.resolve("asker", "web", "--type", "AAAA").Answers...)
		if len(addrs) != 6 {
			return fmt.Errorf("%v", addrs)
		}
		return nil
	})
	ask := func(addr string) error {
		return answeredBy(c.inside("asker", "swarmnet", "probe", "ask", "http://"+net.JoinHostPort(addr, "80")), 1)
	}
	for _, a := range addrs {
		labtest.Eventually(t, a+" to answer", func() error { return ask(a) })
	}
	c.must("n1", "service", "scale", "web=0")
	for _, a := range addrs {
		labtest.Eventually(t, a+" to be free and to refuse", func() error {
			held := slices.ContainsFunc(c.holders("app"), func(h holderRow) bool { return h.Address == a })
			if err := ask(a); held || err == nil || !strings.Contains(err.Error(), "refused") {
				return fmt.Errorf("held %t: %v", held, err)
			}
			return nil
		})
	}
	c.must("n2", "run", "-d", "--network", "app", "--ip", addrs[0], "--", "swarmnet", "whoami")
	labtest.Eventually(t, "the address's next holder to answer", func() error { return ask(addrs[0]) })
}

func TestE2EServicesAndNodeNetworks(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Underlay: lab.Underlay{IPv6: true}}), t}
	create := func(flags string) []string { return strings.Fields("service create " + flags + " -- swarmnet whoami") }
	c.must("n1", create("--name web --mode global --network host --update-monitor 1ms")...)
	for _, node := range three {
		c.answers("http://" + lab.Addr(node).String())
	}
	c.must("n1", "network", "create", "mine")
	c.must("n1", "network", "create", "-d", "overlay", "app")
	for flags, why := range map[string]string{
		"mine": "this node alone", "bridge": "another one on each node",
		"host --network app": "all or nothing", "host --publish 80:80": "no published ports",
	} {
		c.refused("n1", 1, []string{why}, create("--name other --network "+flags)...)
	}
	r, err := c.Run(t.Context(), "n1", strings.Fields("swarmnet service update --network-rm host --network-add app --publish-add 8080:80 web")...)
	if err != nil || r.Code != 0 || !strings.Contains(r.Stderr, "refuse IPv6 clients, because network app") {
		t.Fatalf("%+v %v", r, err)
	}
	c.answers(web("n2"))
}
