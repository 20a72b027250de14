package e2e

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// TestE2EDockerPage runs the commands of Docker's pages on networking on one lab of two nodes.
func TestE2EDockerPage(t *testing.T) {
	long(t)
	t.Parallel()
	l := labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1})
	t.Run("networks", func(t *testing.T) { page{cluster{l, t}}.networks() })
	t.Run("services", func(t *testing.T) { page{cluster{l, t}}.services() })
}

func (p page) networks() {
	p.types("n1", "network create -d bridge localnet")
	p.types("n1", "run -d --name c1 --network localnet -- sleep 1d")
	p.types("n1", "network ls", "bridge", "host", "none", "ingress", "localnet")
	p.types("n1", "network inspect bridge", `"Containers": {}`)
	p.types("n1", "network inspect localnet --format '{{json .Containers}}'", `"Name":"c1"`, `"IPv4Address":"`+p.addr("c1", "localnet"))
	p.types("n1", "run --rm -i --name c2 --network localnet -- getent hosts c1", p.addr("c1", "localnet"))
	p.types("n1", "run -d --name web --network localnet --publish 5000:80 -- swarmnet whoami")
	p.types("n1", "port web", "80/tcp -> 0.0.0.0:5000")
	p.answers(port("n1", 5000))
	p.types("n1", "run --rm -i --network container:web -- swarmnet probe ask http://127.0.0.1", `"task"`)
	p.types("n1", "run -d --name db1 --net localnet --net-alias db -- sleep 1d")
	p.names("c1", "db", p.addr("db1", "localnet"))
	p.types("n1", "run --rm -i --dns=192.0.2.254 --dns-search=example.com --dns-opt=ndots:2 -- cat /etc/resolv.conf", "search example.com", "ndots:2")
	p.types("n1", "run --name talk -- echo hello", "hello")
	p.types("n1", "logs talk", "hello")
	p.types("n1", "rm -f web db1 talk")

	// An overlay network is created and removed while two others exist, which must not change.
	p.types("n1", "network create -d overlay --attachable my-attachable-overlay")
	p.types("n1", "network create -d bridge my-net")
	p.types("n2", "run -dit --name c3 --network=my-attachable-overlay -- sleep 1d")
	p.types("n1", "network connect my-attachable-overlay c1")
	p.mustSoon("n1", "exec", "c1", "getent", "hosts", "c3") // n2 reports the start a moment later
	p.types("n1", "network connect my-net c1")
	before, via := p.interfaces("c1"), p.gateway("c1")
	p.types("n1", "network disconnect my-attachable-overlay c1")
	after := p.interfaces("c1")
	delete(before, "eth1")
	if fmt.Sprint(after) != fmt.Sprint(before) || p.gateway("c1") != via {
		p.t.Errorf("without the overlay network c1 has %v by %s, it had %v by %s", after, p.gateway("c1"), before, via)
	}
	p.types("n2", "rm -f c3")
	p.types("n1", "network disconnect my-net c1")
	p.types("n1", "network rm my-net my-attachable-overlay")
	p.types("n1", "rm -f c1")
	p.types("n1", "network prune -f", "localnet")
}

// services shows that tasks of a service without a network can reach outside, and that its ports answer in both
// publish modes.
func (p page) services() {
	p.types("n1", "service create -d --name svc1 --publish published=5000,target=80,mode=host --constraint node.role==manager -- swarmnet whoami")
	p.answers(port("n1", 5000))
	if r := p.ask(1, port("n2", 5000))[0]; r.Err == "" {
		p.t.Errorf("a port in host mode answers on a node without a task: %+v", r)
	}
	p.types("n1", "service ps svc1", "*:5000->80/tcp")
	p.types("n1", "service create -d --name svc2 --publish published=5001,target=80 -- swarmnet whoami")
	p.answers(port("n1", 5001))
	p.answers(port("n2", 5001))

	task := p.types("n1", "ps --filter name=svc1 --format '{{.Names}}'")
	p.types("n1", "port "+task, "80/tcp -> 0.0.0.0:5000")
	p.types("n1", "network inspect bridge --format '{{json .Containers}}'", task)
	p.refused("n1", 1, []string{"way out", "service update --network-add"}, "network", "disconnect", "bridge", task)
	replies := decode[[]probe.Reply](p.t, p.inside(task, "swarmnet", "probe", "ask", port("n2", 5001)))
	if replies[0].Err != "" {
		p.t.Errorf("a task without a network has no way out: %+v", replies)
	}

	p.types("n1", "network create -d overlay --internal closed")
	p.types("n1", "service create -d --name svc3 --network closed --publish published=5002,target=80,mode=host --constraint node.role==manager -- swarmnet whoami")
	p.answers(port("n1", 5002))
	p.types("n1", "service logs svc1")
	p.types("n1", "service rm svc2 svc3")

	// The addresses of the task survive a restart of its daemon.
	before := p.interfaces(task)
	if err := p.Stop("n1", false); err != nil {
		p.t.Fatal(err)
	}
	if err := p.Start(p.t.Context(), "n1"); err != nil {
		p.t.Fatal(err)
	}
	p.answers(port("n1", 5000))
	if after := p.interfaces(task); fmt.Sprint(after) != fmt.Sprint(before) {
		p.t.Errorf("after its daemon's restart the task has %v, it had %v", after, before)
	}
}
