package planner

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// run returns the plan for the current state, and checks that the Follower agrees with the plan from nothing. Scripts
// and random sessions plan with it, too.
func (c *cluster) run() Result {
	c.t.Helper()
	got, want := c.follower.Run(c.s, c.now, c.leaderSince), Run(c.s, c.now, c.leaderSince)
	if !reflect.DeepEqual(got, want) {
		c.t.Fatalf("the Follower plans\n%+v\nbut from nothing the plan is\n%+v", got, want)
	}
	return want
}

// The cluster is so small that services compete for addresses, ports and nodes. Plans are lost, or applied in part.
func TestFollowerAgreesWithRun(t *testing.T) {
	testenv.Heavy(t)
	rapid.Check(t, followAtRandom)
}

// One plan gives the last address to a task and takes it back, while another service waits for it.
func TestFollowerSeesAnAddressThatThePlanFrees(t *testing.T) {
	c := newCluster(t)
	c.doAll("init; node create n1; network create tiny subnet=10.9.0.0/29")
	c.doAll("service create fill replicas=5 network=tiny endpoint-mode=dnsrr; settle")
	c.doAll("service create unfit replicas=1 network=tiny endpoint-mode=dnsrr reserve-cpus=9; settle")
	c.doAll("service create waits replicas=1 network=tiny endpoint-mode=dnsrr; settle")
	c.doAll("service update fill replicas=4; settle; pass 1m; service update unfit env=1; settle")
	if _, tasks := c.tasksOf("waits"); tasks[0].Status.State != model.TaskRunning {
		t.Errorf("the address did not go to the task that has waited longest: %q", c.show("tasks", ""))
	}
}

// A task waits for its second network. Then a successor claims the last address of its first one.
func TestFollowerSeesANewSuccessor(t *testing.T) {
	c := newCluster(t)
	c.doAll("init; node create n1; network create one subnet=10.9.0.0/29; network create two subnet=10.9.1.0/29")
	c.doAll("service create old replicas=4 network=(one,two) endpoint-mode=dnsrr")
	c.doAll("service create fill replicas=1 network=two endpoint-mode=dnsrr; settle")
	c.doAll("service create waits replicas=1 network=(one,two) endpoint-mode=dnsrr; settle")
	c.doAll("service update old env=1 order=start-first; plan")
	if _, tasks := c.tasksOf("waits"); !strings.HasPrefix(tasks[0].Status.Message, "network one has no free address") {
		t.Errorf("the task waits with %q", tasks[0].Status.Message)
	}
}

func followAtRandom(t *rapid.T) {
	c := threeNodes(t)
	c.do("network create tiny subnet=10.9.0.0/29")
	c.do("network create small subnet=10.9.1.0/28")
	c.putSecret(0)
	h := history{t, c}
	for _, name := range []string{"a", "b", "c"} {
		h.create(name)
	}
	for i := range rapid.IntRange(10, 50).Draw(t, "steps") {
		h.step(i + 1)
		switch plan := c.run().Commands; h.pick("plan", "lost", "part", "whole", "settle", "settle") {
		case "part":
			_, _ = c.propose(plan[:len(plan)/2]...)
		case "whole":
			c.plan()
		case "settle":
			c.settle()
		}
	}
}

type history struct {
	t *rapid.T
	c *cluster
}

func (h history) pick(what string, from ...string) string {
	return rapid.SampledFrom(from).Draw(h.t, what)
}

func (h history) create(name string) {
	mode := h.pick("mode", "replicas=1 volume=data", "replicas=2",
		"replicas=4", "replicas=6", "mode=global", "mode=replicated-job replicas=2")
	h.c.do("service create %s %s %s", name, mode, h.pick("networks", "", "network=tiny", "network=(small,tiny)"))
	for range 2 {
		h.c.do("service update %s %s", name, h.setting())
	}
}

func (h history) setting() string {
	return h.pick("setting", "replicas=1", "replicas=5", "network=tiny", "network=small", "network=(small,tiny)",
		"reserve-cpus=3", "reserve-cpus=2", "publish=80:80@host", "publish=81:80", "publish=none", "max-per-node=1",
		"constraint=node.labels.zone==a", "spread=node.labels.zone", "volume=data", "keep-addresses=yes", "image=slow",
		"image=missing", "image=good", "order=start-first", "delay=2s monitor=3s", "on-failure=rollback", "env=1",
		"drain-delay=4s", "restart-delay=2s", "restart-attempts=1 restart-window=20s", "allow-from=a", "secret=s",
		"secret=none", "on-node-loss=wait", "on-node-loss=fence fence-after=20s")
}

func (h history) step(i int) {
	c, node, service := h.c, h.pick("node", "n1", "n2", "n3", "n4"), h.pick("service", "a", "b", "c")
	switch rapid.IntRange(0, 17).Draw(h.t, "step") {
	case 0, 1:
		c.do("service update %s %s", service, h.setting())
	case 2:
		c.do("service %s %s", h.pick("verb", "rm", "rollback"), service)
		h.create(service)
	case 3, 4:
		c.do(h.pick("event", "node create %s", "node lost %s", "node up %s", "node up %s via=n1", "node stops %s",
			"node stops %s host", "node rm %s force", "node update %s label=zone:a",
			"node update %s availability=drain", "node update %s availability=active"), node)
	case 5:
		c.do("%s %s", h.pick("verb", "mute", "unmute", "acks"), node)
	case 6, 7:
		c.do("pass %s", h.pick("time", "1s", "3s", "6s", "21s", "31s", "-5s"))
	case 8:
		if due, ok := c.due(); ok {
			c.now = due
		}
	case 9, 10, 11:
		if tasks := slices.DeleteFunc(slices.Collect(c.s.Tasks()), ended); len(tasks) > 0 {
			task := tasks[rapid.IntRange(0, len(tasks)-1).Draw(h.t, "task")]
			c.do("task report %s %s", task.ID, h.pick("state", "running", "failed", "complete", "rejected"))
		}
	case 12:
		c.agents()
		c.do("volume data on=%s %s", node, h.pick("report", "", "by=a.1", "by=x", "missing=yes"))
	case 13:
		c.putSecret(i)
	case 14:
		c.do("%s", h.pick("other", "rebalance", "release a.1", "elect 1s", "network rm ingress", "network create more",
			"network create ingress ingress", "network rm more", "restart"))
	case 15:
		c.acks()
	case 16, 17:
		c.do("network update tiny %s", h.pick("subnets", "add=10.9.2.0/29", "add=10.9.2.0/29 rm=10.9.0.0/29",
			"rm=10.9.2.0/29", "add=10.9.0.0/29"))
	}
}

func ended(t model.Task) bool { return t.Status.State.Terminal() }

func (c *cluster) putSecret(version int) {
	text := fmt.Sprint(version)
	v := model.SecretVersion{ID: model.SecretID(model.DeriveID(text)), Data: []byte(text)}
	secret := model.Secret{Kind: model.KindSecret, Name: "s", Versions: []model.SecretVersion{v}}
	if _, err := c.propose(state.PutSecret{Secret: secret}); err != nil {
		c.t.Fatal(err)
	}
}

// Allocations stand for work: each look at a service makes some.
func TestOneChangeCostsTheSameInALargerCluster(t *testing.T) {
	cost := func(services int) float64 {
		l := newLarge(t, 10, services, 2)
		l.add("stuck", func(s *model.ServiceSpec) {
			s.Replicas, s.Task.Placement.Constraints = uint32(services), []string{"node.labels.none==a"}
		})
		l.settle()
		i := 0
		return testing.AllocsPerRun(5, func() {
			i++
			l.add(fmt.Sprint("new", i), nil)
			l.settle()
		})
	}
	if small, large := cost(10), cost(100); large > 1.5*small {
		t.Errorf("a new service takes %.0f allocations beside 10 others, and %.0f beside 100", small, large)
	}
}

func TestANewSecretCostsTheSameBesideManyTasksThatFitNoNode(t *testing.T) {
	cost := func(services int) float64 {
		l := newLarge(t, 1, 0, 0)
		for i := range services {
			l.add(fmt.Sprint("stuck", i), func(s *model.ServiceSpec) { s.Task.Placement.Constraints = []string{"node.labels.none==a"} })
		}
		l.settle()
		i := 0
		return testing.AllocsPerRun(5, func() {
			i++
			name := fmt.Sprint("key", i)
			content := model.SecretVersion{ID: model.SecretID(model.DeriveID(name)), Data: []byte(name)}
			l.apply(state.PutSecret{Secret: model.Secret{Kind: model.KindSecret, Name: name, Versions: []model.SecretVersion{content}}})
			l.settle()
		})
	}
	if small, large := cost(10), cost(100); large > 1.5*small {
		t.Errorf("a new secret takes %.0f allocations beside 10 services, and %.0f beside 100", small, large)
	}
}

func TestRestartWhenTheWindowHasPassed(t *testing.T) {
	c := newCluster(t)
	for line := range strings.SplitSeq("init,node create n1,service create a replicas=1 restart-attempts=1 "+
		"restart-window=1m,settle,task report a.1 failed,advance 10s,task report a.1 failed,advance 10s", ",") {
		c.do("%s", line)
	}
	if due, _ := c.due(); due.Sub(c.now) != 40*time.Second {
		t.Errorf("the next plan is due at %v, and now is %v", due, c.now)
	}
}
