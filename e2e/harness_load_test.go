package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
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

// load opens rate new connections a second (see labtest.Load) to the URLs in turn, until the test asks for the
// replies. args has the URLs and further flags of `probe load`. It returns once requests are answered.
func (c cluster) load(rate int, args ...string) *load {
	c.t.Helper()
	l := &load{c, c.start(lab.Outside, append([]string{"probe", "load", "--rate", strconv.Itoa(labtest.Load(rate)), "--duration", "1h", "--timeout", clientTimeout}, args...)...)}
	l.row(time.Time{}, labtest.Load(rate))
	return l
}

// load is a continuous series of requests from outside.
type load struct {
	c cluster
	b *background
}

// row waits until count successive requests that began after since have been answered.
func (l *load) row(since time.Time, count int) {
	l.c.t.Helper()
	labtest.Eventually(l.c.t, fmt.Sprintf("%d requests in a row to be answered", count), func() error {
		answered, last := 0, "none"
		for _, r := range lines[probe.Reply](l.c.t, whole(l.b.text())) {
			switch {
			case !r.At.After(since):
			case r.Err != "":
				answered, last = 0, r.Err
			default:
				answered++
			}
		}
		if answered < count {
			return fmt.Errorf("%d are; the last error: %s", answered, last)
		}
		return nil
	})
}

// replies ends the load and returns all replies, in the order of the requests.
func (l *load) replies() []probe.Reply {
	l.c.t.Helper()
	l.b.stop()
	<-l.b.done
	all := lines[probe.Reply](l.c.t, whole(l.b.text()))
	slices.SortFunc(all, func(a, b probe.Reply) int { return a.At.Compare(b.At) })
	return all
}

// tablesLab has the service web on a node that reaches the managers, and a worker that the test cuts off from them.
// The clients on that worker are its published ports and the standalone container box. A task would not do, because
// other nodes stop routing to the tasks that the managers have given up.
type tablesLab struct {
	policyLab
	manager string // takes the commands
	cutOff  string
	updates int
}

// serve creates a service of one whoami server on a node. Its answers have the hostname NAME-0.
func (l *tablesLab) serve(name, node, flags string) {
	l.t.Helper()
	line := fmt.Sprintf("service create --name %s --hostname %[1]s-0 --constraint node.hostname==%s %s", name, node, flags)
	l.must(l.manager, append(strings.Fields(line), readyWhoami()...)...)
}

var outsideClient = policyClient{node: lab.Outside}

// answeredAs waits until the server with a hostname answers five requests in a row to HOST:PORT.
func (l *tablesLab) answeredAs(hostname string, from policyClient, to string) {
	l.t.Helper()
	line := fmt.Sprintf("probe ask --count 5 --timeout %s http://%s", labtest.Patience(askTimeout/5), to)
	if from.task != "" {
		line = "exec " + from.task + " -- swarmnet " + line
	}
	labtest.Eventually(l.t, fmt.Sprintf("%s to answer %v at %s", hostname, from, to), func() error {
		for _, r := range decode[[]probe.Reply](l.t, l.must(from.node, strings.Fields(line)...)) {
			if r.Err != "" || r.Answer.Hostname != hostname {
				return fmt.Errorf("the answer is from %q: %s", r.Answer.Hostname, r.Err)
			}
		}
		return nil
	})
}
