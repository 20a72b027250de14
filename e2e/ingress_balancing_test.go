package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// manyClients gives the host outside the addresses of 198.18.0.0/16, and the nodes a route to them.
func (c cluster) manyClients(nodes ...string) {
	c.sh(lab.Outside, "ip route add local 198.18.0.0/16 dev lo")
	for _, n := range nodes {
		c.sh(n, "ip route add 198.18.0.0/16 via "+lab.Addr(lab.Outside).String())
	}
}

// tasksOfClients asks every node from each of some clients, and returns the one task that each has seen.
func (c cluster) tasksOfClients(clients int, nodes ...string) map[string]string {
	c.t.Helper()
	argv := []string{"probe", "clients", "--first", "198.18.0.1", "--count", fmt.Sprint(clients)}
	for _, n := range nodes {
		argv = append(argv, web(n))
	}
	tasks := map[string]string{}
	for _, r := range decode[[]probe.Reply](c.t, c.must(lab.Outside, argv...)) {
		client, _, _ := strings.Cut(r.Answer.Client, ":")
		if had, again := tasks[client]; r.Err != "" || again && had != r.Answer.Task {
			c.t.Fatalf("client %s has seen %s, and %s at %s %s", client, had, r.Answer.Task, r.URL, r.Err)
		}
		tasks[client] = r.Answer.Task
	}
	if len(tasks) != clients {
		c.t.Fatalf("the tasks have seen %d clients, want %d", len(tasks), clients)
	}
	return tasks
}

func TestE2EAffinityOfAThousandClients(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "ip")
	s, nodes := stacks{cluster: managerWithWorkers(t, 2)}.with(t), []string{"n1", "n2", "n3"}
	s.manyClients(nodes...)
	s.run(0, "swarmnet service create --name web --replicas 5 -p 8080:80 --affinity client-ip -- swarmnet whoami")
	before, shares := s.tasksOfClients(1000, nodes...), map[string]int{}
	s.run(0, "swarmnet service scale web=6")
	moved, after := map[string]int{}, s.tasksOfClients(1000, nodes...)
	for client, task := range after {
		shares[task]++
		if task != before[client] {
			moved[task]++
		}
	}
	t.Logf("moved to %v; all %v", moved, shares)
	for _, n := range moved {
		if n > 250 || len(moved) > 1 {
			t.Errorf("clients have moved to %v, want at most 250, all to the new task", moved)
		}
	}
	if len(shares) != 6 {
		t.Errorf("the clients have the tasks %v, want six", shares)
	}
	slot := strings.Split(after["198.18.0.7"], ".")[1]
	s.run(0, "swarmnet trace 198.18.0.7 :8080", "client 198.18.0.7 gets web."+slot+" on node")
	s.run(0, "swarmnet diff")
}

func TestE2EBalancingOptions(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "ip")
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 1)}.with(t)
	s.run(0, `swarmnet network create -d overlay --attachable app
		swarmnet service create --name web --mode global --network app -p 8080:80 --prefer local -- swarmnet whoami
		swarmnet run -d --name box --network app -- sleep 1d`)
	tasks := s.run(0, "swarmnet service ps -q web")
	// from waits until a number of tasks answer at n1's port and, for its sandbox, at the virtual address.
	from := func(tasks int) {
		t.Helper()
		labtest.Eventually(t, fmt.Sprint("answers of ", tasks, " tasks"), func() error {
			if err := answeredBy(s.must(lab.Outside, "probe", "ask", "--count", "30", web("n1")), tasks); err != nil {
				return err
			}
			return answeredBy(s.run(0, "swarmnet exec box swarmnet probe ask --count 30 http://web"), tasks)
		})
	}
	from(1)
	s.run(0, "swarmnet trace box web:80", "prefer local from node n1: new connections go to web.", " on node n1\n")
	s.run(0, "swarmnet service update --prefer node.labels.zone web")
	from(2)
	s.run(0, "swarmnet node update --label-add zone=a n1")
	from(1)
	s.run(0, "swarmnet node update --label-add zone=a n2")
	from(2)
	s.run(0, `swarmnet service update --prefer none --affinity client-ip web
		swarmnet service inspect --format '{{.Spec.Affinity}} {{.Spec.Prefer}}' web`, "client-ip []")
	from(1)
	s.keeps(1, "swarmnet service update --endpoint-mode dnsrr --publish-rm 80 web", "need endpoint mode vip")
	s.keeps(1, "swarmnet service update --label-add swarmnet.prefer=local web", "use --prefer")
	if strings.HasPrefix(s.run(0, "swarmnet cluster info --format '{{.Balancer}}'"), "nft") {
		s.keeps(1, "swarmnet service update --affinity none --balance least-connections web",
			"not possible on node n", "least connections need IPVS")
	}
	if now := s.run(0, "swarmnet service ps -q web"); now != tasks {
		t.Errorf("the tasks were %s, and are %s", tasks, now)
	}

	const labels = "labels: {swarmnet.affinity: client-ip, swarmnet.prefer: 'local, node.labels.zone'}"
	const deploy = `swarmnet stack deploy -c stack.yml s
		swarmnet service inspect --format '{{.Spec.Affinity}} {{.Spec.Prefer}}' s_a`
	s.file("stack.yml", "services: {a: {image: "+pinnedImage+", deploy: {replicas: 0, "+labels+"}}}")
	s.run(0, deploy, "client-ip [local node.labels.zone]")
	s.keeps(0, deploy)
	s.file("stack.yml", "services: {a: "+idleService+"}")
	s.run(0, deploy, "none []")
}

// One node changes its balancer. Commands tell where least connections are missing, and affinity holds throughout.
func TestE2EIPVSBesideOtherBalancers(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.IPVS)
	testenv.NeedsPrograms(t, "ip")
	c := policyLab{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1, Balancer: "ipvs"}), t}}
	c.manyClients("n1", "n2")
	restart := func(balancer string) {
		c.stopDaemon("n2")
		c.startDaemon("n2", "--balancer", balancer)
		c.printsSoon("ready "+map[string]string{"auto": "this kernel", "nft": "--balancer nft"}[balancer],
			"node", "inspect", "n2", "--format", "{{.Status.State}} {{.Description.BalancerWhy}}")
	}
	const least = " --network app --balance least-connections -- swarmnet whoami"
	c.must("n1", "network", "create", "-d", "overlay", "app")
	c.says("n1", "service create --name inner --replicas 0"+least, 0, "")
	restart("auto")
	c.says("n1", "service create --name other"+least, 1, "not possible on node n2: least connections need IPVS")
	c.says("n1", "service create --name web --replicas 3 -p 8080:80"+least, 0, "to published ports only")
	restart("nft")
	c.says("n1", "service scale web=2", 0, "on n2 the balancing is not as asked: least connections need IPVS")
	c.says("n1", "service update --balance auto --affinity client-ip web", 0, "")
	c.tasksOfClients(30, "n1", "n2")
}
