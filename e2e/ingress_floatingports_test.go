package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// TestE2EPortsOnFloatingAddresses shows that services share a port, each on its own floating address.
func TestE2EPortsOnFloatingAddresses(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 2)
	s := stacks{cluster: c}.with(t)
	s.run(1, "swarmnet address create --ip "+lab.Addr(lab.Outside).String()+" taken", "is in use", "MAC address")
	s.run(1, "swarmnet address create --ip 198.51.100.1 far", "none of 3 nodes can take address far; n1: ")
	s.run(0, `swarmnet network create -d overlay --attachable app
		swarmnet address create --ip 192.0.2.101 one; swarmnet address create --ip 192.0.2.102 two
		swarmnet address create --ip 192.0.2.103 three
		create() { n=$1; shift; swarmnet service create --name $n --network app "$@" -- swarmnet whoami; }
		create one -p published=443,target=80,ip=192.0.2.101 -p published=443,target=80,ip=192.0.2.101,protocol=udp
		create two -p published=443,target=80,ip=192.0.2.102 -p 8080:80 --affinity client-ip
		create three --mode global -p published=443,target=80,ip=192.0.2.103,mode=host
		swarmnet service ls`, "192.0.2.101:443->80/tcp")
	client := lab.Addr(lab.Outside).String()
	for _, holder := range []string{"n1", "n2", "n3"} {
		for i, service := range []string{"one", "two", "three"} {
			c.must("n1", "address", "move", service, holder)
			url := fmt.Sprintf("http://192.0.2.%d:443", 101+i)
			tasks, clients := tally(t, c.askAll(4, url))
			for task := range tasks {
				if !strings.HasPrefix(task, service+".") || len(tasks) != 1 || clients[client] != 4 {
					t.Errorf("%s on %s: tasks %v saw the clients %v", url, holder, tasks, clients)
				}
			}
			if err := c.askOn("n2", url); err != nil {
				t.Errorf("%s on %s, from n2: %v", url, holder, err)
			}
		}
		tally(t, c.askAll(1, "http://192.0.2.101:8080"))
		tally(t, decode[[]probe.Reply](t, c.must(lab.Outside, "probe", "udp", "--timeout", clientTimeout,
			"192.0.2.101:443")))
		if r := c.ask(1, fmt.Sprintf("http://%s:443", lab.Addr(holder)))[0]; r.Err == "" {
			t.Errorf("the port answers on the address of %s", holder)
		}
	}
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "--subnet", "10.66.0.0/24", "other")
	for _, holder := range []string{"n1", "n3"} { // the sandbox is on n1
		const seen = `"client":"10.66.0.`
		s.run(0, "swarmnet address move two "+holder+"; swarmnet run --rm --network other -- swarmnet probe ask "+
			"--count 2 --timeout "+clientTimeout+" http://192.0.2.102:443 http://192.0.2.102:8080",
			"two.1", seen, "two.1", seen)
	}
	s.run(0, "swarmnet run -d --name client --network app -- sleep 1d; swarmnet trace client 192.0.2.102:443",
		"port 443/tcp of address two is published by service two")
	s.run(1, "swarmnet address rm one", "in use by service one")
	s.run(0, "swarmnet events --since 10m --until 0s --filter type=address", "holder=n3")

	s.file("stack.yml", "services:\n"+
		"  a: {image: "+pinnedImage+", deploy: {replicas: 0}, ports: ['192.0.2.101:444:80']}\n"+
		"  b: {image: "+pinnedImage+", deploy: {replicas: 0},"+
		" ports: [{target: 80, published: 444, host_ip: 192.0.2.102}]}")
	s.run(0, "swarmnet stack deploy -c stack.yml s; swarmnet stack services s",
		"192.0.2.101:444->80/tcp", "192.0.2.102:444->80/tcp", "!(host)")
}

// TestE2EDashboardOfAddresses shows floating addresses in a browser, with and without a holder.
func TestE2EDashboardOfAddresses(t *testing.T) {
	long(t)
	c := managerWithWorkers(t, 1)
	b := c.browser("n1")
	c.bash("n1", `swarmnet address create --ip 192.0.2.100 --constraint node.role==worker front
		swarmnet service create --name web -p published=443,target=80,ip=192.0.2.100 --constraint node.role==manager \
			-p published=8082,target=80,ip=100.64.0.0/10 --affinity client-ip -- swarmnet whoami`)
	url, _ := c.dashboard("n1")
	b.open(url)
	b.shows("#addresses", "front held 192.0.2.100 n2")
	b.shows("#services", "web healthy 1 / 1 192.0.2.100:443→80/tcp.*100.64.0.0/10:8082→80/tcp private")
	b.click("#addresses a")
	b.shows("#details", "Holder n2 Interface eth0 .* node.role==worker .* web .* taken by n2")
	c.succeeds(c.Kill("n2"))
	b.shows("#problems", "address front .* Fix: ")
	b.shows("#addresses", "front no holder")
}
