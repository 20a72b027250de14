package e2e

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// upShortRests returns a manager and workers, in a cluster whose addresses rest for a second.
func upShortRests(t *testing.T, workers int) cluster {
	t.Helper()
	return cluster{labtest.Up(t, lab.Config{
		Binary: binary, Managers: 1, Workers: workers, Underlay: lab.Underlay{IPv6: true},
		InitArgs: []string{"--address-rest", "1s"},
	}), t}
}

// seenBy asks a service from the sandbox box until so many tasks have answered. No request may fail, and each task must
// see an address of the sandbox.
func (c cluster) seenBy(url string, tasks int) {
	c.t.Helper()
	own, seen := c.interfaces("box")["eth0"], map[string]bool{}
	labtest.Eventually(c.t, "all tasks to answer at "+url, func() error {
		out := c.inside("box", "swarmnet", "probe", "ask", "--timeout", clientTimeout, "--count", "60", url)
		answered, clients := tally(c.t, decode[[]probe.Reply](c.t, out))
		for client := range clients {
			if !slices.ContainsFunc(own, func(p string) bool { return strings.HasPrefix(p, client+"/") }) {
				c.t.Fatalf("a task sees %s, and the client has %v", client, own)
			}
		}
		for task := range answered {
			seen[task] = true
		}
		if len(seen) < tasks && !c.t.Failed() {
			return fmt.Errorf("%d have", len(seen))
		}
		return nil
	})
}

// servedBy asks at port 8080 of a node from outside until so many tasks have answered. No request may fail, and each
// task must see the client's address.
func (c cluster) servedBy(node string, six bool, tasks int) {
	c.t.Helper()
	addr, seen := lab.Addr, map[string]int{}
	if six {
		addr = lab.Addr6
	}
	url := "http://" + netip.AddrPortFrom(addr(node), 8080).String()
	labtest.Eventually(c.t, "all tasks to answer at "+url, func() error {
		maps.Copy(seen, c.sees(lab.Outside, addr(lab.Outside), 60, url))
		if len(seen) < tasks && !c.t.Failed() {
			return fmt.Errorf("%d have", len(seen))
		}
		return nil
	})
}

// A full /28 gets further subnets of both families and loses one again, while clients inside and outside go on asking.
func TestE2ENetworkGrows(t *testing.T) {
	slow(t)
	c := upShortRests(t, 1)
	do := func(line string, pieces ...string) { c.bash("n1", "swarmnet "+line+" 2>&1", pieces...) }
	do("network create -d overlay --attachable --ipv6 --subnet 10.7.0.0/28 --subnet fd07::/124 app")
	c.box("box", "--network", "app")
	do("service create --name web --replicas 11 --network app -p 8080:80 "+checkedWhoami,
		"13 of its 13 addresses in use", "`swarmnet network update --subnet-add auto app`")
	first := c.runningTasks("n1", "web")
	outside := c.load(40, web("n1"), web("n2"))
	inside := c.start("n1", "exec", "box", "--", "swarmnet", "probe", "load", "--rate", fmt.Sprint(labtest.Load(40)),
		"--duration", "1h", "--timeout", clientTimeout, "http://web")

	c.refused("n1", 125, []string{"--subnet-add auto app"}, "run", "--network", "app", "--", "true")
	c.diagnoses("n1", 0, "capacity note network app has 13 of its 13 .*--subnet-add auto app")
	do("service scale -d web=15")
	c.awaitOutput("n1", "swarmnet service ps --no-trunc web", "no free address: .*--subnet-add auto app")
	c.refused("n1", 1, []string{"overlaps 10.7.0.0/28"}, "network", "update", "--subnet-add", "10.7.0.0/24", "app")
	c.refused("n1", 1, []string{"is the last"}, "network", "update", "--subnet-rm", "10.7.0.0/28", "app")
	c.refused("n1", 1, []string{"only overlay networks"}, "network", "update", "--subnet-add", "auto", "bridge")

	do("network update --subnet-add 10.7.1.0/28 --subnet-add auto6 app", "10.7.0.0/28\n10.7.1.0/28\nfd07::/124\n")
	do("service scale web=15")
	do("service create --name late --network app -- swarmnet whoami")
	c.seenBy("http://10.7.0.3", 15)
	c.seenBy("http://[fd07::3]", 15)
	c.seenBy("http://late", 1)
	c.servedBy("n2", false, 15)
	c.servedBy("n1", true, 15)
	c.bash("n2", "swarmnet run --rm --network app -- swarmnet probe ask --count 20 http://web", `"10.7.1.`)
	c.agree("n1", "n2")

	do("network update --subnet-rm 10.7.1.0/28 app", "10.7.1.0/28 removing", "tasks late.1", "services late")
	do("service rm late")
	now := c.runningTasks("n1", "web")
	for _, task := range first {
		if !slices.ContainsFunc(now, func(r taskRow) bool { return r.ID == task.ID }) {
			t.Errorf("%s was restarted", task.Name)
		}
	}
	do("service scale web=11")
	c.awaitOutput("n1", "swarmnet network ls --filter name=app --format {{.Subnets}}", "^10.7.0.0/28,fd07")
	c.awaitOutput("n1", "swarmnet exec box -- ip route", "^default via 10.7.0.1 [^\n]*\n10.7.0.0/28 [^\n]*$")
	c.agree("n1", "n2")
	tally(t, outside.replies())
	tally(t, (&load{c, inside}).replies())
}

// Networks with subnets of five addresses grow under requests. A network with a named subnet stays full, and keeps the
// address of an old service for it.
func TestE2ENetworksGrowByThemselves(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1, InitArgs: []string{
		"--address-rest", "1s", "--default-addr-pool", "10.7.0.0/24", "--default-addr-pool-mask-length", "29",
	}}), t}
	s := stacks{cluster: c}.with(t)
	s.file("s.yml", idle+"services: {idle: *idle}\nnetworks: {default: {attachable: true}}\n")
	s.run(0, "swarmnet stack deploy -c s.yml s")
	c.sh("n1", "swarmnet service create --name mesh -p 8080:80 "+checkedWhoami)
	c.sh("n1", "swarmnet service create --name web --network s_default "+checkedWhoami)
	c.box("box", "--network", "s_default")
	outside := c.load(20, web("n1"), web("n2"))
	inside := c.start("n1", "exec", "box", "--", "swarmnet", "probe", "load", "--rate", fmt.Sprint(labtest.Load(20)),
		"--duration", "1h", "--timeout", clientTimeout, "http://web")

	c.lacks("n1", "swarmnet service scale web=4 mesh=4 2>&1", "--subnet-add")
	c.seenBy("http://web", 4)
	c.servedBy("n2", false, 4)
	tally(t, outside.replies())
	tally(t, (&load{c, inside}).replies())
	s.run(0, "swarmnet stack deploy -c s.yml s", "is unchanged", "!subnet")
	c.agree("n1", "n2")

	// Once the file names all its subnets, the network stays as it is.
	subnets := c.must("n1", "network", "ls", "--filter", "name=s_default", "--format", "{{.Subnets}}")
	named := "{subnet: " + strings.ReplaceAll(strings.TrimSpace(subnets), ",", "}, {subnet: ") + "}"
	s.file("s.yml", idle+"services: {idle: *idle}\nnetworks: {default: {attachable: true, ipam: {config: ["+named+"]}}}\n")
	s.run(0, "swarmnet stack deploy -c s.yml s", "network s_default")
	s.run(0, "swarmnet stack deploy -c s.yml s", "is unchanged")
	c.sh("n1", "swarmnet service scale -d web=12")
	c.awaitOutput("n1", "swarmnet service ps --no-trunc web", "no free address: .*--subnet-add auto s_default")

	c.sh("n1", `swarmnet network create -d overlay --subnet 10.9.0.0/30 full
		swarmnet service create --name old --network full --endpoint-mode dnsrr -- sleep 1d
		swarmnet service create -d --name new --network full -- sleep 1d
		swarmnet service update --force old`)
	c.sh("n1", "swarmnet service ps --no-trunc new", "no free address")
}

// A node that finds the ingress network full takes part in the mesh when that has another subnet.
func TestE2EIngressGrows(t *testing.T) {
	long(t)
	t.Parallel()
	c := upShortRests(t, 0)
	do := func(line string, pieces ...string) { c.bash("n1", "swarmnet "+line+" 2>&1", pieces...) }
	do("network rm ingress")
	do("network create -d overlay --ingress --ipv6 --subnet 10.8.0.0/29 --subnet fd08::/125 ingress")
	do("service create --name web --replicas 4 -p 8080:80 "+checkedWhoami, "--subnet-add auto ingress")
	outside := c.load(40, web("n1"))
	for range 2 {
		_, err := c.Add(t.Context(), false)
		c.succeeds(err)
	}
	c.awaitOutput("n1", "swarmnet node ls 2>&1", `no routing mesh on "n2".*"n3".*--subnet-add auto ingress`)

	do("network update --subnet-add auto --subnet-add auto6 ingress", "10.0.0.0/24")
	do("service scale web=9")
	for _, n := range three {
		c.answers(web(n))
		c.servedBy(n, false, 9)
		c.servedBy(n, true, 9)
	}
	c.agree(three...)
	do("network update --subnet-rm 10.8.0.0/29 ingress", "nodes n1 (")
	tally(t, outside.replies())

	// Tasks of the first subnet have a route to this client's address, so they must not see it.
	c.sh("n1", "ip route add 10.0.0.200 dev eth0")
	c.sh(lab.Outside, fmt.Sprintf("ip address add 10.0.0.200 dev eth0; ip route add %s dev eth0 src 10.0.0.200",
		lab.Addr("n1")))
	tally(t, c.ask(20, web("n1")))
}

// A deploy adds the subnets that a stack's file has got, and removes none.
func TestE2EStackGetsASubnet(t *testing.T) {
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 0)}.with(t)
	deploy := func(subnets string) string {
		s.file("s.yml", idle+"services: {web: *idle}\nnetworks:\n  default:\n    driver_opts: {multicast: \"\"}\n"+
			"    ipam: {config: ["+subnets+"]}\n")
		return "swarmnet stack deploy -c s.yml s"
	}
	const a, b, c = "{subnet: 10.7.0.0/28},", "{subnet: 10.7.1.0/28},", "{subnet: 10.7.2.0/28, gateway: 10.7.2.9}"
	s.run(0, deploy(a+b))
	s.run(0, deploy(a+b+c)+" --dry-run", "update network s_default", "10.7.2.0/28", "!stays")
	s.run(0, deploy(a+b+c)+"; "+deploy(a+b+c), "s_default", "is deployed", "is unchanged")
	s.run(0, deploy(a+c), "--subnet-rm 10.7.1.0/28 s_default", "is unchanged")
	s.keeps(1, deploy("{subnet: 10.7.0.0/16}"), "overlaps network s_default")
	s.run(0, "swarmnet network inspect -f '{{.Spec.Multicast}} {{range .IPAM.Config}}{{.Gateway}} {{end}}' s_default",
		"true 10.7.0.1 10.7.1.1 10.7.2.9")
}

// Docker's network keeps the subnet that it was made with. Its containers get the routes and addresses of later ones.
func TestContainersOfDockerOnAGrownNetwork(t *testing.T) {
	slowContainers(t)
	c := upWithDocker(t, "n2")
	c.do("n2", dockerRun("--name early --network app"))
	c.named("10.7.0.", "early")
	c.do("n1", "swarmnet network update --subnet-add 10.8.0.0/28 --subnet-rm 10.7.0.0/24 app 2>&1", "early")
	c.do("n2", "docker run --rm --network app --entrypoint ip "+whoamiImage+" route",
		"default via 10.8.0.1", "10.7.0.0/24 dev eth0")
	c.do("n2", dockerRun("--name late --network app"))
	c.named("10.8.0.", "late")
	c.until("n2", "docker exec early wget -qO- http://late", "10.7.0.")
	c.until("n2", "docker exec late wget -qO- http://db", "10.8.0.")
	c.agree("n1", "n2")
}
