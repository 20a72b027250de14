package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// flood consists of many clients outside that send requests through all nodes during a test, over persistent and over
// new connections.
type flood struct {
	c    cluster
	b    *background
	each int // the minimum number of requests of each sort during each event
}

// number returns the value of an environment variable, or otherwise if it has none.
func number(name string, otherwise int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return otherwise
}

// away returns the time that the cluster is without managers. It exceeds the time after which tasks of an absent node
// are replaced.
func away() time.Duration { return time.Duration(number("SWARMNET_AWAY", 6)) * time.Second }

// floodAll sends requests through the nodes, from 50 clients with persistent connections and 50 with new ones.
// $SWARMNET_REQUESTS is the number of requests of each sort during each event (`make e2e SUITE=flood`: 50,000), $SWARMNET_RATE
// the number in a second (0: as many as possible), and $SWARMNET_AWAY the seconds without a manager. A low rate
// needs fewer $SWARMNET_CLIENTS, because a stopping server closes idle connections, and a request may cross that.
func (c cluster) floodAll(port int, nodes ...string) *flood {
	c.t.Helper()
	clients := number("SWARMNET_CLIENTS", labtest.Load(100))
	args := []string{"probe", "flood", "--timeout", clientTimeout, "--parallel", strconv.Itoa(clients),
		"--rate", strconv.Itoa(number("SWARMNET_RATE", labtest.Load(400)))}
	for _, n := range nodes {
		args = append(args, fmt.Sprintf("http://%s:%d", lab.Addr(n), port))
	}
	f := &flood{c, c.start(lab.Outside, args...), number("SWARMNET_REQUESTS", 300)}
	f.reach(probe.Tallies{}, 100)
	return f
}

// tallies returns the latest counts.
func (f *flood) tallies() probe.Tallies {
	f.c.t.Helper()
	text := strings.TrimSuffix(whole(f.b.text()), "\n")
	text = text[strings.LastIndexByte(text, '\n')+1:]
	var now probe.Tallies
	if text != "" {
		if err := json.Unmarshal([]byte(text), &now); err != nil {
			f.c.t.Fatalf("%v in %q", err, text)
		}
	}
	return now
}

// reach waits until more requests of each sort have completed than in since.
func (f *flood) reach(since probe.Tallies, more int) {
	f.c.t.Helper()
	labtest.Within(f.c.t, 3*time.Minute+time.Duration(more)*100*time.Millisecond, fmt.Sprintf("%d requests of each sort", more), func() error {
		now := f.tallies()
		if now.Kept.Requests-since.Kept.Requests < more || now.New.Requests-since.New.Requests < more {
			return fmt.Errorf("%+v", now)
		}
		return nil
	})
}

// during runs do while the flood continues. No request may fail during do and for a while afterwards.
func (f *flood) during(what string, do func()) {
	f.c.t.Helper()
	before, began := f.tallies(), time.Now()
	do()
	took := time.Since(began)
	f.reach(f.tallies(), 100)
	f.reach(before, f.each)
	now := f.tallies()
	f.c.t.Logf("%s (%v): %d requests over kept connections, %d over new ones", what, took.Round(10*time.Millisecond),
		now.Kept.Requests-before.Kept.Requests, now.New.Requests-before.New.Requests)
	for sort, pair := range map[string][2]probe.Tally{"kept": {before.Kept, now.Kept}, "new": {before.New, now.New}} {
		if was, is := pair[0], pair[1]; is.Failed > was.Failed {
			f.c.t.Errorf("%s: %d of %d requests over %s connections failed; the first of all, %v after it began: %s", what, is.Failed-was.Failed,
				is.Requests-was.Requests, sort, is.FirstAt.Sub(began).Round(time.Millisecond), is.First)
		}
	}
}

var three = []string{"n1", "n2", "n3"}

// createWhoami creates a service with a published port, and returns when it answers on every node.
func (c cluster) createWhoami(name string, port, replicas int, flags ...string) {
	c.t.Helper()
	args := []string{"service", "create", "--name", name, "--replicas", strconv.Itoa(replicas), "--network", "app", "--publish", fmt.Sprintf("%d:80", port)}
	c.must("n1", slices.Concat(args, flags, readyWhoami())...)
}

func emulated() bool { return labtest.Patience(time.Second) > time.Second }

// readyWhoami returns the last arguments for a whoami that gets no connection before it listens. A program without a
// health check has one second for that, which is too short on an emulated machine.
func readyWhoami() []string {
	if emulated() {
		return strings.Fields("--health-interval 1s " + checkedWhoami)
	}
	return []string{"--", "swarmnet", "whoami"}
}

// TestE2ENoFailedRequestWhileTasksComeAndGo shows that changes in a cluster do not affect the clients of a service,
// whichever node they use, over existing and over new connections.
func TestE2ENoFailedRequestWhileTasksComeAndGo(t *testing.T) {
	long(t) // and not parallel, because its clients use both cores
	c := up(t)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("web", 8080, 2)
	f := c.floodAll(8080, three...)
	f.during("2 → 20 tasks", func() { c.must("n1", "service", "scale", "web=20") })
	f.during("20 → 2 tasks", func() { c.must("n2", "service", "scale", "web=2") })
	f.during("2 → 10 tasks", func() { c.must("n3", "service", "scale", "web=10") })
	f.during("a node is drained", func() {
		c.must("n1", "node", "update", "--availability", "drain", "n3")
		c.spread("web", 10, func(onN3 int) bool { return onN3 == 0 })
	})
}

func TestE2ENoFailedRequestWhileAllTasksAreReplaced(t *testing.T) {
	long(t)
	flags := []string{"--update-monitor", "100ms", "--update-parallelism", strconv.Itoa(labtest.Load(5))}
	managers := 3
	if emulated() { // it stalls for seconds, which breaks a quorum
		managers = 1
	}
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: managers, Workers: 3 - managers}), t}
	c.must("n1", "cluster", "update", "--node-down-after", labtest.Patience(4*time.Second).String())
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.createWhoami("web", 8080, labtest.Load(10), flags...)
	f := c.floodAll(8080, three...)
	for _, order := range []string{"start-first", "stop-first"} {
		before := c.runningTasks("n1", "web")
		f.during(order, func() {
			c.must(three[managers/2], "service", "update", "web", "--force", "--update-order", order)
		})
		after := fmt.Sprint(ids(c.runningTasks("n1", "web")))
		for _, r := range before {
			if strings.Contains(after, r.ID) {
				t.Errorf("%s: %s was not replaced", order, r.Name)
			}
		}
	}
}

// TestE2ENoFailedRequestWithoutDaemons shows that clients do not notice the absence of daemons and managers, because
// the state in the kernel remains. That holds even if the disk has older assignments than the kernel, as n1's has.
func TestE2ENoFailedRequestWithoutDaemons(t *testing.T) {
	long(t)
	c := up(t)
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.bash("n1", "until mkdir "+c.Dir()+"/n1/data/agent/assignments.tmp; do sleep .1; done") // every save fails
	c.createWhoami("web", 8080, 6)
	f := c.floodAll(8080, three...)
	for _, n := range three {
		f.during("kill -9 and restart of the daemon of "+n, func() {
			if err := c.Stop(n, true); err != nil {
				t.Fatal(err)
			}
			if err := c.Start(t.Context(), n); err != nil {
				t.Fatal(err)
			}
			if err := c.WaitFormed(t.Context(), 3, 3, 30*time.Second); err != nil {
				t.Fatal(err)
			}
		})
	}
	f.during(fmt.Sprintf("no manager at all for %v", away()), func() {
		for _, n := range three {
			if err := c.Stop(n, false); err != nil {
				t.Fatal(err)
			}
		}
		until := time.After(away())
		f.reach(f.tallies(), f.each)
		<-until
		for _, n := range three {
			if err := c.Start(t.Context(), n); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.WaitFormed(t.Context(), 3, 3, 30*time.Second); err != nil {
			t.Fatal(err)
		}
	})
}
