package hosts

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

// TestLifeOfHosts has the cases for all providers. Each builds on the one before.
func TestLifeOfHosts(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	before := map[string]string{}
	for _, node := range three {
		before[node] = s.state(node)
	}
	check(t, onAll(s.install))
	s.inTurn([]step{
		{"four commands publish a service", site.fourCommands},
		{"an upgrade fails no request", site.upgradeAll},
		{"reboots in turn fail no request", site.rebootInTurn},
		{"a node comes back after a reboot", func(s site) { s.offAndOn("n2", false, "n1", "n3") }},
		{"a node comes back after a power cut", func(s site) { s.offAndOn("n1", true, "n2", "n3") }},
		{"a purge keeps the quorum and leaves nothing", func(s site) { s.purgeAll(before) }},
	})
}

type step struct {
	name string
	run  func(site)
}

// inTurn runs each step as a subtest, until one fails.
func (s site) inTurn(steps []step) {
	for _, step := range steps {
		if !s.t.Run(step.name, func(t *testing.T) { step.run(site{s.provider, s.installer, t}) }) {
			return
		}
	}
}

// operations returns the code blocks of docs/start/install.md. The first installs the package.
func operations(t *testing.T) []manual.Block {
	blocks, _, err := manual.Read("../../docs/start/install.md")
	check(t, err)
	return blocks
}

// fourCommands types the manual's commands, with the token that the first one prints.
func (s site) fourCommands() {
	began, token := time.Now(), ""
	for _, b := range operations(s.t)[1:5] {
		command := strings.TrimPrefix(b.Text, "echo WORKER-TOKEN | ")
		if len(b.Nodes()) != 1 || len(manual.Commands(command)) != 1 {
			s.t.Fatalf("line %d of the manual is not one command on one node", b.Line)
		}
		words := []string{"WORKER-TOKEN", token}
		for _, node := range three {
			words = append(words, lab.Addr(node).String(), s.addr(node))
		}
		out := s.must(b.Nodes()[0], strings.NewReplacer(words...).Replace(b.Text))
		if m := regexp.MustCompile(`echo (\S+) \| swarmnet cluster join`).FindStringSubmatch(out); m != nil {
			token = m[1]
			s.bePatient(b.Nodes()[0])
		}
	}
	s.answers(3, three...)
	took := time.Since(began).Round(10 * time.Millisecond)
	s.t.Logf("all three answer %v after the first command", took)
	if took > labtest.Patience(time.Minute) { // it takes 11 s on a machine with a load of 35
		s.t.Error("that is more than a minute")
	}
	s.must("n1", "swarmnet node promote "+s.must("n2", "hostname")+" "+s.must("n3", "hostname"))
	s.awaitManagers("n1", 3)
}

// bePatient gives the nodes of a slow machine more time before they count as down.
func (s site) bePatient(manager string) {
	if slow := labtest.Patience(time.Second); slow > time.Second {
		s.must(manager, fmt.Sprint("swarmnet cluster update --node-down-after ", 4*time.Second+slow))
	}
}

// awaitManagers waits until a node sees this number of working managers.
func (s site) awaitManagers(node string, count int) {
	s.t.Helper()
	s.await(node, fmt.Sprintf(`nodes=$(swarmnet node ls); echo "$nodes"
		test $(echo "$nodes" | grep -Ec 'Ready.*(Leader|Reachable)') = %[1]d
		test $(swarmnet cluster info --format '{{.ManagerCount}}') = %[1]d`, count))
}

// workloads prints the process ids of a node's tasks and sandboxes.
const workloads = `grep -o '"pid":[0-9]*' /run/swarmnet/tasks/*/state.json -h | while IFS=: read _ pid; do
	[ ! -d /proc/$pid ] || echo $pid; done`

// undisturbed fails the test if do ends or replaces a workload of the node.
func (s site) undisturbed(node string, do func()) {
	s.t.Helper()
	was := s.must(node, workloads)
	do()
	if is := s.must(node, workloads); was == "" || is != was {
		s.t.Errorf("the workloads of %s were the processes %q, and are %q", node, was, is)
	}
}

// flood sends requests to some nodes while do runs. None may fail. do gets a function that waits for further requests.
func (s site) flood(nodes []string, do func(moreRequests func())) {
	args := []string{"probe", "flood", "--timeout", labtest.Patience(20 * time.Second).String(),
		"--parallel", "10", "--rate", fmt.Sprint(labtest.Load(100))}
	for _, node := range nodes {
		args = append(args, s.url(node))
	}
	ctx, stop := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	r, w := io.Pipe()
	wg.Go(func() { w.CloseWithError(s.client(ctx, w, args...)) })
	var latest atomic.Pointer[probe.Tallies]
	latest.Store(&probe.Tallies{})
	wg.Go(func() {
		defer r.Close()
		for lines, next := json.NewDecoder(r), (probe.Tallies{}); lines.Decode(&next) == nil; {
			latest.Store(new(next))
		}
	})
	moreRequests := func() {
		was := latest.Load()
		labtest.Eventually(s.t, "more requests", func() error {
			is := latest.Load()
			if min(is.New.Requests-was.New.Requests, is.Kept.Requests-was.Kept.Requests) < 50 {
				return fmt.Errorf("%+v", is)
			}
			return nil
		})
	}
	moreRequests()
	do(moreRequests)
	got := latest.Load()
	s.t.Logf("%d requests over kept connections, %d over new ones", got.Kept.Requests, got.New.Requests)
	if got.New.Failed+got.Kept.Failed > 0 {
		s.t.Errorf("requests have failed: %+v", got)
	}
}

func (s site) upgradeAll() {
	s.flood(three, func(moreRequests func()) {
		for _, node := range three {
			s.must(node, "swarmnet run -d --restart always -- swarmnet whoami")
			s.undisturbed(node, func() {
				check(s.t, s.upgrade(node))
				s.awaitManagers(node, 3)
				moreRequests()
			})
		}
	})
}

// offAndOn switches a node off and on. After a power cut, it stays off until the others have replaced its tasks.
func (s site) offAndOn(node string, cut bool, others ...string) {
	check(s.t, s.halt(node, cut))
	if cut {
		s.answers(3, others...)
	}
	check(s.t, s.boot(node))
	s.awaitManagers(node, 3)
	s.answers(3, three...)
}

func (s site) purgeAll(before map[string]string) {
	s.must("n3", "swarmnet network create --ipv6 six; swarmnet run -d --network six -p 8081:80 -- swarmnet whoami")
	s.changed("n3", before["n3"])
	check(s.t, s.purge("n3"))
	if err := s.purge("n2"); err == nil || !strings.Contains(err.Error(), "no quorum") {
		s.t.Fatalf("the purge of a second manager of three: %v", err)
	}
	s.await("n2", "swarmnet node demote "+s.must("n3", "hostname"))
	s.awaitManagers("n1", 2)
	s.await("n1", "swarmnet node demote "+s.must("n2", "hostname"))
	s.await("n2", "swarmnet daemon reset --check")
	check(s.t, s.purge("n2"))
	s.must("n1", "swarmnet cluster leave --force")
	check(s.t, s.purge("n1"))
	for _, node := range three {
		s.unchanged(node, before[node])
	}
}
