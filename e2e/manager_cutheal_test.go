package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// watchedNames are names of services that exist during the whole test, and of some that are created and removed.
var watchedNames = []string{"web", "tasks.web", "rr", "tasks.rr", "glob", "tasks.glob", "tmp1", "tasks.tmp1", "tmp2", "tasks.tmp2"}

// cutHeal is a cluster that runs random schedules. In each, the link of one node is cut, tasks start and stop on both
// sides, and the link is healed.
type cutHeal struct {
	cluster
	rnd     *rand.Rand
	watches map[string]*background // by node: the answers that a sandbox there gets from its name server
	tmp     map[string]bool        // the temporary services that exist
}

// TestE2ECutAndHeal (moby#53141) cuts a node off for a while, and gives no command after the link is healed.
// $SWARMNET_SCHEDULES is the number of schedules (`make e2e SUITE=partitions` runs 20), $SWARMNET_CUT the seconds without a link
// in each (30), and $SWARMNET_SEED the seed of the first.
func TestE2ECutAndHeal(t *testing.T) {
	slow(t)
	c := &cutHeal{cluster: up(t), watches: map[string]*background{}, tmp: map[string]bool{}}
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "app")
	for _, flags := range []string{"web --replicas 4 --publish 8080:80", "rr --replicas 3 --endpoint-mode dnsrr", "glob --mode global"} {
		args := "service create --network app --restart-delay 0s --update-parallelism 0 --update-monitor 100ms --name " + flags + " -- swarmnet whoami"
		c.must("n1", strings.Fields(args)...)
	}
	for _, n := range three {
		c.must(n, "run", "-d", "--name", "client", "--network", "app", "--", "sleep", "100000")
	}
	for _, n := range three {
		c.watches[n] = c.start(n, append([]string{"exec", "client", "--", "swarmnet", "probe", "names"}, watchedNames...)...)
	}
	c.converged(time.Now())
	for _, seed := range seeds.Take(t, number("SWARMNET_SCHEDULES", 2)) {
		c.rnd = rand.New(rand.NewPCG(seed, 42))
		t.Logf("seed %d: %s", seed, c.schedule(time.Duration(number("SWARMNET_CUT", 10))*time.Second))
		if t.Failed() {
			t.Fatalf("seed %d: %s", seed, c.describeWatches())
		}
	}
}

// schedule cuts a node off, runs random commands, heals the link, and returns a description of the events.
func (c *cutHeal) schedule(cut time.Duration) string {
	c.t.Helper()
	cutNode := three[c.rnd.IntN(3)]
	rest := slices.DeleteFunc(slices.Clone(three), func(n string) bool { return n == cutNode })
	began := time.Now()
	if err := c.Cut(cutNode); err != nil {
		c.t.Fatal(err)
	}
	done := []string{}
	for time.Since(began) < cut {
		done = append(done, c.happen(cutNode, rest[c.rnd.IntN(2)]))
		select {
		case <-c.t.Context().Done():
			c.t.Fatal("it is over")
		case <-time.After(time.Duration(c.rnd.IntN(2000)) * time.Millisecond): // a part of the random schedule, not a wait for an event
		}
	}
	if err := c.Heal(cutNode); err != nil {
		c.t.Fatal(err)
	}
	healed := time.Now()
	took := c.converged(healed)
	c.neverUnknown(began)
	c.agree(three...)
	c.reaches()
	return fmt.Sprintf("%s was cut off for %v; %s; every name right on every node %v after the heal", cutNode,
		healed.Sub(began).Round(100*time.Millisecond), strings.Join(done, ", "), took.Round(10*time.Millisecond))
}

// happen runs one random command on one of the sides. It skips a command that fails because the managers are electing
// a leader.
func (c *cutHeal) happen(cutNode, other string) string {
	try := func(what, node string, args ...string) string {
		if _, err := c.Swarmnet(c.t.Context(), node, args...); err != nil {
			return what + " (refused)"
		}
		return what
	}
	switch c.rnd.IntN(8) {
	case 0, 1:
		n := 1 + c.rnd.IntN(7)
		return try(fmt.Sprintf("web=%d", n), other, "service", "scale", "--detach", fmt.Sprintf("web=%d", n))
	case 2:
		return try("rr replaced", other, "service", "update", "--detach", "--force", "rr")
	case 3:
		name := fmt.Sprintf("tmp%d", 1+c.rnd.IntN(2))
		if c.tmp[name] {
			c.tmp[name] = false
			return try(name+" removed", other, "service", "rm", name)
		}
		c.tmp[name] = true
		return try(name+" made", other, "service", "create", "--detach", "--name", name, "--replicas", "2", "--network", "app", "--", "swarmnet", "whoami")
	case 4:
		return c.killTask(other)
	case 5, 6:
		return c.killTask(cutNode)
	}
	box := fmt.Sprintf("box%d", c.rnd.IntN(1<<20))
	started := try("a sandbox starts and stops on "+cutNode, cutNode, "run", "-d", "--name", box, "--", "sleep", "1000")
	return try(started, cutNode, "rm", "-f", box)
}

// killTask kills a task of web or rr on a node, from inside its sandbox.
func (c *cutHeal) killTask(node string) string {
	service := []string{"web", "rr"}[c.rnd.IntN(2)]
	ids := strings.Fields(c.must(node, "ps", "-q", "--filter", "label=swarmnet.service="+service))
	if len(ids) == 0 {
		return "no " + service + " on " + node
	}
	// This kills all processes of the sandbox except the first. The exec command may be killed too, so its result is
	// ignored.
	if _, err := c.Run(c.t.Context(), node, "swarmnet", "exec", ids[c.rnd.IntN(len(ids))], "--", "sh", "-c", "kill -9 -1"); err != nil {
		c.t.Fatal(err)
	}
	return "a task of " + service + " on " + node + " killed"
}

// running contains the running tasks by service, as a manager knows them.
type running map[string][]holder

type holder struct{ Address, Kind, Name, State string }

// truth returns the managers' state of tasks and names, or nil while it is unknown.
func (c *cutHeal) truth() (tasks running, names map[string][]string) {
	out, err := c.Swarmnet(c.t.Context(), "n1", "network", "inspect", "-v", "app")
	if err != nil {
		return nil, nil
	}
	info := decode[[]struct{ Holders []holder }](c.t, out)
	tasks, names = running{}, map[string][]string{}
	for _, h := range info[0].Holders {
		switch service, _, _ := strings.Cut(h.Name, "."); {
		case h.Kind == "service":
			names[h.Name] = []string{h.Address}
		case h.Kind == "task" && strings.EqualFold(h.State, "running"):
			tasks[service] = append(tasks[service], h)
			names["tasks."+service] = append(names["tasks."+service], h.Address)
		}
	}
	names["rr"] = names["tasks.rr"]
	for _, addrs := range names {
		slices.Sort(addrs)
	}
	return tasks, names
}

// seen returns the answers that the sandbox of a node has got so far, by name, oldest first.
func (c *cutHeal) seen(node string) map[string][]probe.Sight {
	out := map[string][]probe.Sight{}
	for _, s := range lines[probe.Sight](c.t, whole(c.watches[node].text())) {
		out[s.Name] = append(out[s.Name], s)
	}
	return out
}

// converged waits until every name resolves on every node as the managers know it. It returns the time from since to
// the last change of an answer.
func (c *cutHeal) converged(since time.Time) (took time.Duration) {
	c.t.Helper()
	labtest.Eventually(c.t, "every name to be right on every node", func() error {
		_, want := c.truth()
		if want == nil {
			return fmt.Errorf("no manager answers")
		}
		took = 0
		for _, n := range three {
			seen := c.seen(n)
			for _, name := range watchedNames {
				all := seen[name]
				if len(all) == 0 {
					return fmt.Errorf("%s has not asked for %s yet", n, name)
				}
				last := all[len(all)-1]
				if !slices.Equal(last.Answers, want[name]) {
					return fmt.Errorf("%s: %s is %v, the managers have %v", n, name, last.Answers, want[name])
				}
				took = max(took, last.At.Sub(since))
			}
		}
		return nil
	})
	return took
}

// neverUnknown checks that names never disappeared of which services exist all the time. A task of glob ran on each
// node during the whole test.
func (c *cutHeal) neverUnknown(since time.Time) {
	c.t.Helper()
	for _, n := range three {
		seen := c.seen(n)
		for _, name := range watchedNames[:6] {
			for _, s := range seen[name] {
				if s.At.After(since) && (s.Rcode != "NOERROR" || strings.Contains(name, "glob") && len(s.Answers) == 0) {
					c.t.Errorf("%s: %s was %s %v %s at %v", n, name, s.Rcode, s.Answers, s.Err, s.At.Sub(since))
				}
			}
		}
	}
}

// reaches waits until the sandbox of each node reaches every task at its address, and outside reaches the published
// port on each node. It has to wait because the last command of the schedule may be in progress: the managers know of
// a new task a moment before it listens.
func (c *cutHeal) reaches() {
	c.t.Helper()
	labtest.Eventually(c.t, "every task to be reached from every node", c.unreached)
}

// unreached returns an error that lists the addresses that cannot be reached yet.
func (c *cutHeal) unreached() error {
	tasks, _ := c.truth()
	if tasks == nil {
		return fmt.Errorf("no manager answers")
	}
	var urls, names []string
	for _, hs := range tasks {
		for _, h := range hs {
			urls, names = append(urls, "http://"+h.Address), append(names, h.Name)
		}
	}
	for _, n := range three {
		args := append([]string{"exec", "client", "--", "swarmnet", "probe", "ask", "--count", fmt.Sprint(len(urls))}, urls...)
		for i, r := range decode[[]probe.Reply](c.t, c.must(n, args...)) {
			if r.Err != "" || r.Answer.Task != names[i] {
				return fmt.Errorf("%s: %s at %s: %s answers; %s", n, names[i], r.URL, r.Answer.Task, r.Err)
			}
		}
		for _, r := range c.ask(3*len(tasks["web"]), fmt.Sprintf("http://%s:8080", lab.Addr(n))) {
			if r.Err != "" || !slices.ContainsFunc(tasks["web"], func(h holder) bool { return h.Name == r.Answer.Task }) {
				return fmt.Errorf("the port of %s: %s answers, of %v; %s", n, r.Answer.Task, tasks["web"], r.Err)
			}
		}
	}
	return nil
}

// describeWatches returns all answers that the sandboxes have got, for the log of a failure.
func (c *cutHeal) describeWatches() string {
	var b strings.Builder
	for _, n := range three {
		fmt.Fprintf(&b, "%s:\n%s", n, c.watches[n].text())
	}
	return b.String()
}
