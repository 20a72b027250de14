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

// TestE2EStartFirstAnswersThroughout updates a service with one task. With start-first, its port and its VIP
// answer all the time. With stop-first, they do not answer while the task is replaced.
func TestE2EStartFirstAnswersThroughout(t *testing.T) {
	alsoRaced()
	t.Parallel()
	c := up(t)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("one", 8080, 1, "--update-monitor", "100ms")
	inside := c.sandbox("n2", 9000)
	f := c.floodAll(8080, three...)
	f.during("start first", func() {
		ask := func() map[string]int {
			tasks, _ := tally(t, decode[[]probe.Reply](t, inside.get("ask?count=20&url=http://one")))
			return tasks
		}
		asked := ask() // the update may replace the old task before the first request that follows
		update := c.start("n1", "service", "update", "one", "--force", "--update-order", "start-first")
		for done := false; !done; {
			select {
			case <-update.done:
				done = true
			default:
			}
			for name, n := range ask() {
				asked[name] += n
			}
		}
		update.finish(t)
		if len(asked) != 2 {
			t.Errorf("inside, during the update, %v answered: want the old task and the new one", asked)
		}
	})
	var urls []string
	for _, n := range three {
		urls = append(urls, web(n))
	}
	load := c.load(100, urls...)
	c.must("n1", "service", "update", "one", "--force", "--update-order", "stop-first")
	ran := time.Now() // the update has seen the new task run
	load.row(ran, labtest.Load(100))
	var from, to time.Time
	var served []string
	for _, r := range load.replies() {
		if r.Err == "" {
			if !slices.Contains(served, r.Answer.Task) {
				served = append(served, r.Answer.Task)
			}
			continue
		}
		if !strings.Contains(r.Err, "refused") {
			t.Errorf("a request in the gap is not refused: %s", r.Err)
		}
		if from.IsZero() {
			from = r.At
		}
		to = r.At
	}
	if len(served) != 2 {
		t.Errorf("%v answered, want the old task and the new one", served)
	}
	t.Logf("stop first: a gap of %v, until %v after the new task ran", to.Sub(from), to.Sub(ran))
}

// TestE2EFailingUpdates shows that a failing update pauses, continues or rolls back, as configured, and that a
// rollback restores everything, including ports.
func TestE2EFailingUpdates(t *testing.T) {
	alsoRaced()
	long(t)
	t.Parallel()
	c := up(t)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("web", 8080, 3, "--update-monitor", "1s", "--rollback-monitor", "100ms", "--update-order", "start-first", "--restart-delay", "500ms")
	extra := func(node string) string { return fmt.Sprintf("http://%s:8081", lab.Addr(node)) }
	f := c.floodAll(8080, three...)
	f.during("an update that pauses, and is rolled back", func() {
		c.refused("n1", 1, []string{"the update of web stopped", "update paused"}, "service", "update", "web", "--quiet", "--publish-add", "8081:80",
			"--update-failure-action", "pause", "--", "false")
		c.answers(extra("n2"))
		c.must("n2", "service", "rollback", "--quiet", "web")
	})
	labtest.Eventually(t, "the port of the update to be gone", func() error {
		if r := c.ask(1, extra("n3"))[0]; !strings.Contains(r.Err, "refused") {
			return fmt.Errorf("it answers: %+v", r)
		}
		return nil
	})
	f.during("an update that rolls itself back", func() {
		c.refused("n1", 1, []string{"was rolled back"}, "service", "update", "web", "--quiet", "--update-failure-action", "rollback", "--", "false")
	})
	c.spread("web", 3, func(int) bool { return true })
	old := c.runningTasks("n1", "web")
	c.must("n1", "service", "update", "web", "--detach", "--update-order", "stop-first", "--update-failure-action", "continue", "--", "false")
	labtest.Eventually(t, "the update to go on to the last task", func() error {
		for _, r := range c.runningTasks("n1", "web") {
			if slices.Contains(ids(old), r.Name+" "+r.ID) {
				return fmt.Errorf("%s runs", r.Name)
			}
		}
		return nil
	})
}

// TestE2ERemovedServiceIsGone checks that a removed service leaves no port, name or task on any node.
func TestE2ERemovedServiceIsGone(t *testing.T) {
	t.Parallel()
	c := up(t)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	inside := c.sandbox("n2", 9000)
	rounds := 3
	if !alsoSlow() {
		rounds = 1
	}
	for range rounds {
		c.createWhoami("web", 8080, 6)
		if len(inside.lookup("web")) == 0 {
			t.Fatal("web does not resolve")
		}
		began := time.Now()
		c.must("n3", "service", "rm", "web")
		for _, n := range three {
			labtest.Eventually(t, "all of web to leave "+n, func() error {
				if r := c.ask(1, web(n))[0]; !strings.Contains(r.Err, "refused") {
					return fmt.Errorf("its port: %+v", r)
				}
				if ps := c.must(n, "ps"); strings.Contains(ps, "web.") {
					return fmt.Errorf("its tasks: %s", ps)
				}
				return nil
			})
		}
		labtest.Eventually(t, "its names to be gone", func() error {
			if names := slices.Concat(inside.lookup("web"), inside.lookup("tasks.web")); len(names) > 0 {
				return fmt.Errorf("they resolve to %v", names)
			}
			return nil
		})
		t.Logf("gone from every node after %v", time.Since(began))
	}
}
