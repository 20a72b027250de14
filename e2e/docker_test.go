package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// startDocker starts an engine with the node's own socket and directories. Its name server is an address of the lab.
func (c engineLab) startDocker(node string) {
	c.t.Helper()
	c.startDockerWith(node, "--live-restore")
}

func (c engineLab) startDockerWith(node, flags string) {
	c.t.Helper()
	c.do(node, `echo '{}' >docker.json
		[ ! -d /etc/docker ] || mountpoint -q /etc/docker || mount -t tmpfs none /etc/docker
		setsid dockerd --config-file docker.json --data-root "$1/docker" --containerd /run/containerd/containerd.sock \
			`+flags+` --dns 192.0.2.254 >>docker.log 2>&1 </dev/null &
		until docker version >/dev/null 2>&1; do kill -0 $! || { tail -n 3 docker.log; exit 1; }; sleep 0.2; done`)
}

func (c engineLab) stopDocker(node string) {
	c.t.Helper()
	c.do(node, `pid=$(cat /run/docker.pid); kill $pid; while kill -0 $pid 2>/dev/null; do sleep 0.05; done`)
}

func upWithDocker(t *testing.T, nodes ...string) engineLab {
	t.Helper()
	needContainers(t, latestDockerd, "docker", "docker-compose")
	t.Parallel()
	c, archive := upForEngines(t), whoamiArchive(t)
	for _, node := range nodes {
		c.useLatestEngines(node)
		c.ok(c.StartContainerd(t.Context(), node))
		c.startDocker(node)
		c.do(node, "docker load -i "+archive)
		c.until(node, "docker network inspect app")
	}
	return c
}

func dockerRun(flags string) string { return "docker run -d " + flags + " " + whoamiImage }

const composeFile = `version: "3"
services:
  front: {image: "%[1]s", networks: [app, default], labels: {swarmnet.service: web}}
  cache: {image: "%[1]s"}
networks: {app: {external: true}}
`

func TestContainersOfDockerAreMembers(t *testing.T) {
	longContainers(t)
	upWithDocker(t, "n2").dockersAreMembers()
}

func (c engineLab) dockersAreMembers() {
	t := c.t
	c.do("n2", dockerRun("--name one --network app --network-alias first --ip 10.7.0.77 -p 8085:80 -l swarmnet.service=web"))
	c.named("10.7.0.77", "one", "first", "web")
	c.published("n1", 8080, 1)
	c.published("n2", 8085, 1)
	c.do("n2", "docker exec one wget -qO- http://db; docker exec one wget -qO- http://tasks.db", "10.7.0.77")
	c.do("n2", "docker run --rm --network container:one --entrypoint wget "+whoamiImage+" -qO- http://db", "10.7.0.77")
	c.do("n2", "swarmnet ps", `of "docker"`, "8085->80/tcp")
	c.do("n2", "docker rename one uno")
	c.named("10.7.0.77", "uno")

	t.Log("the engine's name server answers other names")
	c.nameserver(lab.Outside, "far.example=192.0.2.99")
	c.until("n2", "docker exec uno nslookup -type=a far.example.", "192.0.2.99")

	t.Log("refusals")
	c.fails("n2", dockerRun("--network app --ip 10.7.0.77"), "uno")
	c.fails("n2", dockerRun("--network app -p 8080:80"), "taken by service web")
	c.fails("n2", "docker network create -d swarmnet byhand", "swarmnet network create")
	c.fails("n2", "swarmnet stop uno", `container of "docker"`)

	t.Log("a second network, with IPv6, while the container runs")
	c.do("n1", `swarmnet network create -d overlay --attachable --ipv6 --subnet 10.8.0.0/24 --subnet fd00:8::/64 two
		swarmnet run -d --name far --network two --ip6 fd00:8::99 -- swarmnet whoami`)
	c.until("n2", "docker network connect --ip6 fd00:8::77 two uno")
	c.until("n2", "docker exec uno sh -ec 'for h in far db [fd00:8::99]; do wget -qO- http://$h; done'", "fd00:8::77")
	c.do("n2", "docker network disconnect two uno; docker exec uno wget -qO- http://db")
	c.published("n2", 8085, 1)
	c.until("n1", "swarmnet rm -f far || true; swarmnet network rm two")
	c.until("n2", "! docker network inspect two")

	t.Log("Compose, with a bridge of Docker beside our network")
	c.write("n2", "docker-compose.yml", fmt.Sprintf(composeFile, whoamiImage))
	c.do("n2", "docker-compose -p a up -d")
	c.named("10.7.0.", "front")
	c.published("n1", 8080, 2)
	c.until("n2", "docker exec $(docker ps -qf name=front) sh -ec 'wget -qO- http://cache; wget -qO- http://db'")

	t.Log("a lost interface and a lost holder are replaced")
	c.do("n2", `nsenter -t $(docker inspect -f '{{.State.Pid}}' uno) -n busybox ip link del eth0
		kill -9 $(swarmnet inspect --format '{{.Status.PID}}' uno)`)
	c.until("n2", "docker exec uno wget -qO- http://db")
	c.published("n1", 8080, 2)

	c.do("n2", "docker stop uno")
	c.published("n1", 8080, 1)
	c.do("n2", "docker start uno")
	c.published("n2", 8085, 1)

	t.Log("containers end without a manager")
	c.ok(c.Stop("n1", false))
	c.do("n2", "docker rm -f $(docker ps -aq)")
	c.nothingLeft()
	c.until("n2", "absent veth /proc/net/dev")
}

func TestContainersOfDockerOutliveRestarts(t *testing.T) {
	slowContainers(t)
	c := upWithDocker(t, "n1", "n2")
	member := dockerRun("--name member --restart always --network app -l swarmnet.service=web")
	c.do("n1", member)
	c.do("n2", dockerRun("--name brief --network app"))
	c.published("n1", 8080, 1)
	c.published("n2", 8080, 1)
	f := c.floodAll(8080, "n1", "n2")
	f.during("a member starts", func() {
		c.do("n2", member)
		c.published("n1", 8080, 2)
	})
	f.during("dockerd restarts", func() {
		c.stopDocker("n2")
		c.startDocker("n2")
	})
	f.during("the daemon is killed and starts", func() {
		c.ok(c.Stop("n2", true))
		c.ok(c.Start(t.Context(), "n2"))
		c.until("n2", "docker exec member wget -qO- http://db")
	})
	f.b.stop()

	t.Log("a container ends while the engine is away")
	pid := c.do("n2", "docker inspect -f '{{.State.Pid}}' brief")
	c.stopDocker("n2")
	c.do("n2", "kill -9 "+pid)
	c.startDocker("n2")
	c.until("n2", `[ "$(swarmnet ps -a --format '{{.Names}}')" = member ]`)

	t.Log("a boot at which the engine finds no driver")
	c.ok(c.Kill("n2"))
	c.ok(c.Start(t.Context(), "n2", "--docker-socket", "off"))
	c.nothingLeft()
	c.useLatestEngines("n2")
	c.ok(c.StartContainerd(t.Context(), "n2"))
	c.ok(c.Stop("n2", false))
	c.startDocker("n2")
	c.ok(c.Start(t.Context(), "n2", "--docker-socket", "auto"))
	c.until("n2", "docker exec member wget -qO- http://db")
	c.published("n1", 8080, 2)
	c.do("n1", "docker rm -f member")
	c.do("n2", "docker rm -f member brief")
}

func TestContainersOfDockerAfterAReset(t *testing.T) {
	longContainers(t)
	c := upWithDocker(t, "n2")
	c.do("n2", "docker network create theirs;"+dockerRun("--name one --network app -p 8085:80"))
	c.until("n2", "swarmnet doctor || true", "can join attachable networks")
	c.do("n1", "swarmnet network create -d overlay --attachable theirs")
	c.until("n2", "swarmnet doctor || true", "Docker lacks the networks theirs")

	c.ok(c.Stop("n2", true))
	c.do("n2", "mkdir /run/secrets /run/configs; touch /run/configs/theirs; swarmnet daemon reset")
	c.do("n2", `docker network inspect theirs; docker exec one true; ls /run/configs/theirs
		docker network ls -qf driver=swarmnet >left
		find /run -ignore_readdir_race -path '*swarmnet*' -o -path /run/secrets >>left; absent . left`)
	c.do("n2", "docker rm -f one")
}

func TestE2EDockersSocketAsALinkToOurs(t *testing.T) {
	t.Parallel()
	c := engineLab{hosts(t, 1)}
	c.do("n1", "ln -sf /run/swarmnet/docker-ro.sock /run/docker.sock")
	c.until("n1", "cat "+filepath.Join(c.Dir(), "n1", "daemon.log"), "no engine of Docker to serve")
	c.do("n1", "swarmnet doctor >found || true; grep -q daemon found; absent '^[a-zA-Z ]* docker ' found")
	c.ok(c.Stop("n1", true))
	c.do("n1", "swarmnet daemon reset >said; absent Docker said")
}

// The engine tells a container's labels only after its start.
func TestContainersOfDockerHaveTheirPolicyFromTheStart(t *testing.T) {
	longContainers(t)
	c := upWithDocker(t, "n2")
	c.do("n1", `swarmnet service update --allow-from 192.0.2.0/24 web
		swarmnet run -d --name guest --network app -- swarmnet probe load --rate 200 --duration 1h --timeout 20ms \
			http://10.7.0.77`)
	c.do("n2", dockerRun("--name one --network app --ip 10.7.0.77 -l swarmnet.service=web"))
	for range 4 {
		c.published("n1", 8080, 1)
		c.do("n2", "docker restart -t 0 one")
	}
	c.published("n1", 8080, 1)
	c.do("n1", "swarmnet logs guest >log; absent '\"local\":\"10.7' log")
	c.do("n2", "docker rm -f one;"+dockerRun("--name two --network app --ip 10.7.0.77"))
	c.until("n1", "swarmnet logs guest | grep '\"local\":\"10.7'")

	t.Log("a route of the container's own is used at once, and stays")
	c.do("n2", dockerRun("--name vpn --network app --ip 10.7.0.78 --cap-add NET_ADMIN"))
	c.until("n2", "swarmnet ps", "vpn")
	const way = "docker exec vpn busybox ip route get 198.51.100.1 from 10.7.0.78"
	c.do("n2", "docker exec vpn busybox ip route replace default via 10.7.0.77;"+way, "via 10.7.0.77")
	c.do("n2", "docker exec vpn busybox ip addr add 10.7.0.200/24 dev eth0")
	c.agree("n2")
	c.do("n2", way+"; docker exec vpn busybox ip addr", "via 10.7.0.77", "10.7.0.200")
}
