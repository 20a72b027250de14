package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

// createLAN makes the lab's switch a macvlan network of the cluster, with outside as its router.
func createLAN(flags string) string {
	return fmt.Sprintf("swarmnet network create -d macvlan --scope swarm --subnet 192.0.2.0/24 --gateway %s %s lan",
		lab.Addr(lab.Outside), flags)
}

const loseManagers = `nft 'add table inet cut; add chain inet cut out { type filter hook output priority 0; };
	add rule inet cut out tcp dport 4747 drop'`

// dnsmasq answers with the id of its task, and holds a lock that all nodes share. A client asks all the time.
func TestE2EDNSServerKeepsItsLANAddress(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "/usr/sbin/dnsmasq", "busybox", "flock", "nft")
	c := managerWithWorkers(t, 2)
	dir := t.TempDir()
	noError(t, os.WriteFile(dir+"/serve", []byte(`cd `+dir+`; exec 9>lock; flock -n 9 || echo "$TASK" >>twice
		/usr/sbin/dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --txt-record=who.test,$TASK &
		trap '' TERM; wait`), 0o644))
	c.sh("n1", "touch "+dir+"/twice; "+createLAN(""))
	c.sh("n1", fmt.Sprintf("swarmnet service create --name dns --network lan,ip=192.0.2.53 "+
		"--constraint node.role==worker --fence-after %s --stop-grace-period 1s --restart-delay 0s "+
		"--env 'TASK={{.Task.ID}}' -- sh %s/serve 2>&1",
		labtest.Patience(2*model.MinFenceAfter), dir), "without a quorum")
	c.sh(lab.Outside, `setsid -f sh -c 'while sleep 0.1; do
		timeout 1 busybox nslookup -type=txt who.test 192.0.2.53 | grep -o "\".*\""
		done' >`+dir+"/answers 2>/dev/null")

	var served []string
	// next waits for the answer of a new task, and returns its node.
	next := func() (node string) {
		t.Helper()
		labtest.Eventually(t, "a new task to answer", func() error {
			last := strings.Trim(c.sh("n1", "tail -1 "+dir+"/answers"), `"`)
			for _, task := range c.runningTasks("n1", "dns") {
				if strings.HasPrefix(last, task.ID) && !slices.Contains(served, last) {
					served = append(served, last)
					node = task.Node
					return nil
				}
			}
			return fmt.Errorf("%q answers:\n%s", last, c.sh("n1", "swarmnet service ps --no-trunc dns"))
		})
		return node
	}
	allReady := func() { c.awaitOutput("n1", "swarmnet node ls | grep -c Ready", "^3$") }
	next()
	c.sh("n1", "swarmnet service update --force --update-order start-first dns")
	node := next()

	c.sh("n1", "swarmnet node update --availability drain "+node)
	other := next()
	c.sh("n1", "swarmnet node update --availability active "+node)

	noError(t, c.Kill(other))
	node = next()
	noError(t, c.Start(t.Context(), other))
	allReady()

	c.sh(node, loseManagers)
	other = next()
	c.sh(node, "nft delete table inet cut")
	allReady()

	noError(t, c.Stop(other, true)) // only the shim is left to take the sandbox off the LAN
	next()

	c.sh("n1", "absent . "+dir+"/twice")
	if got := strings.Fields(c.sh("n1", "uniq "+dir+`/answers | tr -d '"'`)); !slices.Equal(got, served) {
		t.Errorf("the answers came from %q, want %q", got, served)
	}
}

// A task that waits to start has its sandbox already. That must not keep the address from its successor.
func TestE2EWaitingTaskLeavesItsLAN(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft", "busybox")
	c := managerWithWorkers(t, 1)
	c.sh("n1", createLAN(""))
	c.sh("n1", "swarmnet service create -d --name late --network lan,ip=192.0.2.53 --fence-after 5s "+
		"--constraint node.role==worker --restart-delay 1h -- false")
	c.awaitOutput("n1", "swarmnet service ps late", "Ready +(Preparing|Ready)")
	const ask = "busybox arping -c 1 -w 1 -I eth0 192.0.2.53"
	c.awaitOutput(lab.Outside, ask, "Received 1 ")
	c.sh("n2", loseManagers)
	c.awaitOutput(lab.Outside, ask, "Received 0 ")
}

func TestE2EServicesOnALAN(t *testing.T) {
	slow(t)
	c := managerWithWorkers(t, 1)
	const create, whoami, get = "swarmnet service create --name ", " -- swarmnet whoami", "swarmnet probe get http://"
	c.sh("n1", "swarmnet network create -d overlay --subnet 10.9.0.0/24 app; "+createLAN(
		"--ip-range 192.0.2.128/29 --attachable --ipv6 --subnet 2001:db8::/64 --ip-range 2001:db8::1:0/112"))
	c.sh(lab.Outside, "ip address add 2001:db8::54/64 dev eth0 nodad")
	c.sh("n1", create+"one --network lan,ip=192.0.2.53,ip6=2001:db8::53 --network app,ip=10.9.0.2 "+
		"--constraint node.hostname==n2"+whoami)
	c.sh("n1", create+"many --network lan --replicas 2"+whoami)
	c.sh("n1", create+"inner --network app --constraint node.hostname==n2"+whoami)
	for _, addr := range []string{"192.0.2.53", "[2001:db8::53]", "192.0.2.128", "192.0.2.129"} {
		c.answers("http://" + addr)
	}
	c.sh("n1", "swarmnet exec inner.1 -- "+get+"10.9.0.2")
	c.sh("n1", "swarmnet run --rm --network lan -- getent ahostsv4 many", "192.0.2.128", "192.0.2.129")
	c.sh("n1", "swarmnet trace many.1 one:80", "192.0.2.53", "connected")
	c.sh("n1", "swarmnet trace one.1 "+lab.Addr(lab.Outside).String(), "over the LAN")
	c.awaitOutput("n1", "swarmnet trace one.1 192.0.2.2", "that is this node")
	c.awaitOutput("n1", "swarmnet trace inner.1 192.0.2.53:80", "one.1 runs on this node")
	c.awaitOutput("n1", "swarmnet flows", lab.Addr(lab.Outside).String()+" +one")
	c.awaitOutput("n1", "swarmnet flows", `many\S+ +one`)
	c.lacks("n1", "swarmnet doctor; swarmnet network inspect lan", "containers there cannot reach")

	// A client that has heard another host is corrected without asking.
	c.sh(lab.Outside, "ip neigh replace 192.0.2.53 dev eth0 lladdr 02:00:00:00:00:99 nud stale")
	c.awaitOutput(lab.Outside, "ip neigh show 192.0.2.53", "02:42:c0:00:02:35")

	// Published ports need the default route in the fabric, with or without an overlay.
	c.sh("n1", "swarmnet service update --publish-add 8080:80 one; swarmnet service update --publish-add 8081:80 many")
	c.sh("n1", create+"bound --network lan --mode global -p mode=host,published=8082,target=80"+whoami)
	for _, end := range []string{"1:8080", "2:8080", "1:8081", "2:8082", "53"} {
		c.answers("http://192.0.2." + end)
	}

	// A client in another subnet is answered by way of the LAN's router, whatever else the service has.
	c.sh(lab.Outside, "ip address add 198.51.100.9/32 dev lo")
	const fromAfar = "busybox ping -c 1 -W 1 -I 198.51.100.9 192.0.2.53"
	for _, flags := range []string{"--cap-add NET_ADMIN", "--publish-rm 80", "--cap-drop NET_ADMIN"} {
		c.sh("n1", "swarmnet service update "+flags+" one")
		c.awaitOutput(lab.Outside, fromAfar, " 0% packet loss")
	}

	c.sh("n1", create+"idle --replicas 0 --network app,ip=10.9.0.99"+whoami)
	c.sh("n1", "swarmnet network inspect -v app", "10.9.0.99", "reserved")

	const bad, badLAN = "service create --name x --network ", "network create -d macvlan --scope cluster "
	for line, says := range map[string]string{
		bad + "lan,ip=192.0.2.53 -- true":             "in use by service one",
		bad + "lan,ip=192.0.2.2 -- true":              "in use by node n2",
		bad + "lan,ip=10.9.0.9 -- true":               "outside the subnets",
		bad + "app,ip=10.9.0.1 -- true":               "gateway",
		bad + "app,ip=10.9.0.9 --mode global -- true": "needs a replicated service",
		bad + "lan --allow-to none -- true":           "egress policy",
		"service update --replicas 2 one":             "is for one task",
		"network update --subnet-add auto lan":        "subnets of its LAN",
		badLAN + "x":                                  "IPv4 subnet",
		badLAN + "-o macvlan_mode=passthru x":         "passthru",
		badLAN + "--config-from app x":                "no config-only network",
		"network create --config-only --internal x":   "holds only",
	} {
		c.refused("n1", 1, []string{says}, strings.Fields(line)...)
	}
	c.refused("n1", 125, []string{"publishes no ports"}, strings.Fields("run --network lan -p 90:80 -- true")...)

	c.sh(lab.Outside, "ip address add 192.0.2.54/24 dev eth0")
	c.sh("n1", create+"clash -d --network lan,ip=192.0.2.54"+whoami)
	c.sh("n1", create+"clash6 -d --network lan,ip=192.0.2.55,ip6=2001:db8::54"+whoami)
	c.awaitOutput("n1", "swarmnet service ps --no-trunc clash", "192.0.2.54 is in use on the LAN")
	c.awaitOutput("n1", "swarmnet service ps --no-trunc clash6", "2001:db8::54 is in use on the LAN")

	c.sh("n2", "echo nameserver 192.0.2.53 >/run/resolv; mount --bind /run/resolv /etc/resolv.conf")
	c.awaitOutput("n1", "swarmnet doctor | xargs -d '\n' | tr -s ' '", "its name server is one on macvlan network lan")
}

// Swarm's commands give each node its own parent. A node without one gets no task.
func TestE2ELANFromConfigOnlyNetworks(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "docker")
	c := managerWithWorkers(t, 2)
	const config = "network create --config-only --subnet 198.51.100.0/24 --ip-range 198.51.100.32/29 -o parent="
	c.sh("n1", dockerAPI+"docker "+config+"eth0 settings")
	c.sh("n2", "ip link add second link eth0 up type macvlan mode bridge; swarmnet "+config+"second settings")
	c.sh("n1", dockerAPI+"docker network create -d macvlan --scope swarm --config-from settings lan")
	c.sh("n1", dockerAPI+"docker network inspect lan settings",
		`"Scope": "swarm"`, `"Network": "settings"`, `"ConfigOnly": true`)
	c.sh(lab.Outside, "ip address add 198.51.100.1/24 dev eth0")
	c.sh("n1", "swarmnet service create -d --name all --mode global --network lan -- swarmnet whoami")
	c.answers("http://198.51.100.32")
	c.answers("http://198.51.100.33")
	c.awaitOutput("n1", "swarmnet service ps all --format '{{.Node}}' | sort | xargs", "^n1 n2$")
	c.sh("n1", "swarmnet service create -d --name far --constraint node.hostname==n3 --network lan -- true")
	c.awaitOutput("n1", "swarmnet service ps --no-trunc far", "no interface in 198.51.100.0/24")

	c.refused("n1", 1, []string{"in use by network lan"}, "network", "rm", "settings")
	c.refused("n1", 125, []string{"only holds settings"}, "run", "--network", "settings", "--", "true")
	c.sh("n1", "swarmnet service rm all far; swarmnet network rm lan; swarmnet network prune -f")
	c.sh("n1", "swarmnet network create -d macvlan --config-from settings own")
	c.sh("n1", "swarmnet run -d --network own,ip=198.51.100.9 -- swarmnet whoami")
	c.answers("http://198.51.100.9")
}

func TestContainersWithChosenAddresses(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	cluster := composeLab(t)
	const deploy = "swarmnet stack deploy --compose --resolve-image never -c compose.yml "

	// The services that start first would get the addresses that the last one has chosen.
	s := cluster.project(t, "home", `services:
  blocker:
    image: app
    dns: 127.0.0.9
    ports: ["53:53/udp"]
    volumes: ["./etc:/data"]
    networks: {lan: {ipv4_address: 192.0.2.53}}
  early: {image: app, dns: 127.0.0.9, networks: {back: {}, lan: {ipv4_address: 192.0.2.54}}}
  late: {image: app, dns: 127.0.0.9, depends_on: [early], networks: {back: {ipv4_address: 10.9.0.2}}}
networks:
  back: {ipam: {config: [{subnet: 10.9.0.0/24}]}}
  lan: {driver: macvlan, driver_opts: {parent: eth0}, ipam: {config: [{subnet: 192.0.2.0/24}]}}`)
	s.run(0, deploy+"home", "clients connect to the task's own address")
	s.awaitOutput(lab.Outside, "busybox wget -Y off -qO- 192.0.2.53", "app")
	s.run(0, "swarmnet exec home_early.1 -- get 10.9.0.2", "app")
	s.run(0, "swarmnet service inspect -f '{{.Spec.Task.NodeLoss.Action}}' home_blocker home_early", "wait", "fence")
	s.startsNoTask("home", deploy+"home")
	s.run(0, dockerAPI+"docker service update -d --env-add a=b home_early; swarmnet service inspect home_early",
		"192.0.2.54")
	const create = dockerAPI + "docker service create -d --no-resolve-image --dns 127.0.0.9 --network name=home_lan"
	s.run(1, create+" localhost/app", "has no ip-range")
	s.run(0, create+",driver-opt=swarmnet.ip=192.0.2.55 localhost/app")
	s.awaitOutput(lab.Outside, "busybox wget -Y off -qO- 192.0.2.55", "app")

	// The first deploy stands for an earlier release, which has ignored the keys and given 10.8.0.2 away.
	s = cluster.project(t, "old", `services:
  a: {image: app, dns: 127.0.0.9, labels: [v=$V], networks: {default: {ipv4_address: $A}}}
  b: {image: app, dns: 127.0.0.9, labels: [v=$V], networks: {default: {ipv4_address: $B}}}
networks: {default: {ipam: {config: [{subnet: 10.8.0.0/24}]}}}`)
	const chosen = "A=10.8.0.2 B=10.8.0.99 "
	s.run(0, "V=1 A= B= "+deploy+"old")
	s.startsNoTask("old", "V=1 "+chosen+deploy+"old")
	s.run(0, "V=2 "+chosen+deploy+"old", "10.8.0.2 is ignored", "in use")
	s.run(0, "swarmnet exec old_a.1 -- get 10.8.0.99", "app")
	s.startsNoTask("old", "V=2 "+chosen+deploy+"old")
	s.run(0, "V=3 A=10.8.0.99 B=10.8.0.98 "+deploy+"old", "!ignored")
	s.run(0, "swarmnet exec old_a.1 -- busybox ip address", "10.8.0.99")
}
