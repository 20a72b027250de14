package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// latestEngines has the newest Docker, containerd and Podman that .ci/provide has.
var (
	latestEngines, _ = filepath.Abs("../.cache/later-engines")
	latestDockerd    = filepath.Join(latestEngines, "usr/sbin/dockerd")
)

// useLatestEngines lays latestEngines over the programs of a node, until its next boot.
func (c engineLab) useLatestEngines(node string) {
	c.t.Helper()
	needContainers(c.t, "docker", latestDockerd)
	c.do(node, fmt.Sprintf("mount -t overlay -o 'lowerdir=%s/usr:/usr' none /usr", latestEngines))
}

// upWithLaterEngines returns a lab in which n2 has the Docker, containerd and Podman of .cache/later-engines.
func upWithLaterEngines(t *testing.T) engineLab {
	t.Helper()
	needContainers(t, "docker-compose")
	t.Parallel()
	c := upForEngines(t)
	c.useLatestEngines("n2")
	return c
}

func upWithLaterDocker(t *testing.T, start func(engineLab)) engineLab {
	t.Helper()
	c := upWithLaterEngines(t)
	start(c)
	t.Log("Docker", c.do("n2", "docker version -f '{{.Server.Version}}'"))
	c.do("n2", "docker load -i "+whoamiArchive(t))
	c.until("n2", "docker network inspect app")
	return c
}

func usualDocker(c engineLab) {
	c.ok(c.StartContainerd(c.t.Context(), "n2"))
	c.startDocker("n2")
}

func TestContainersOfAnOldDockerAreMembers(t *testing.T) {
	slowContainers(t)
	needContainers(t, "dockerd", "docker", "docker-compose")
	t.Parallel()
	c := upForEngines(t)
	usualDocker(c)
	c.do("n2", "docker load -i "+whoamiArchive(t))
	c.until("n2", "docker network inspect app")
	c.dockersAreMembers()
}

// From version 28 on, Docker may choose a gateway for each family, and asks both for the container's ports. Version 28
// does that only beside a network without IPv4.
func TestContainersOfDockerWithTwoGateways(t *testing.T) {
	slowContainers(t)
	c := upWithLaterDocker(t, usualDocker)
	c.do("n1", "swarmnet network create -d overlay --attachable --ipv6 both")
	c.do("n2", "docker network create bridge4; docker network create --ipv4=false --ipv6 --subnet fd00:9::/64 bridge6")
	c.until("n2", "docker network inspect both")
	for _, n := range []struct{ four, six string }{{"app", "both"}, {"bridge4", "both"}, {"app", "bridge6"}} {
		t.Logf("IPv4 by %s, IPv6 by %s", n.four, n.six)
		c.do("n2", dockerRun("--name one -p 8085:80 --network name="+n.four+",gw-priority=1 --network "+n.six))
		c.published("n2", 8085, 1)
		for _, change := range []string{
			"disconnect " + n.six, "connect " + n.six, "disconnect " + n.four, "connect --gw-priority 1 " + n.four,
		} {
			t.Log(change)
			c.do("n2", "docker network "+change+" one")
			if change != "disconnect app" || n.six != "bridge6" { // then the container has no IPv4
				c.published("n2", 8085, 1)
			}
		}
		c.do("n2", "docker restart one")
		c.published("n2", 8085, 1)
		c.do("n2", "docker rm -f one")
		c.nothingLeft()
	}
}

// Ubuntu's snap has its pid file elsewhere, and mounts the containers' namespaces only for itself.
func TestContainersOfDockerAsInASnap(t *testing.T) {
	slowContainers(t)
	c := upWithLaterDocker(t, func(c engineLab) {
		c.do("n2", `mkdir -p /run/systemd/system; echo '{}' >docker.json
			for dir in /etc/docker /opt; do [ ! -d $dir ] || mount -t tmpfs none $dir; done # the engine writes there
			setsid unshare --mount --propagation slave dockerd --config-file docker.json --data-root "$1/docker" \
				--exec-root /run/snap.docker --pidfile /run/snap.docker/docker.pid --dns 192.0.2.254 \
				>docker.log 2>&1 </dev/null &`)
		c.until("n2", "docker version")
	})
	c.do("n2", dockerRun("--name one --network app --ip 10.7.0.77 -p 8085:80 -l swarmnet.service=web"))
	c.named("10.7.0.77", "one", "web")
	c.published("n2", 8085, 1)
	c.do("n2", "docker exec one wget -qO- http://db", "10.7.0.77")
	c.until("n2", "swarmnet doctor || true", "can join attachable networks")
	c.do("n2", "docker rm -f one")
	c.nothingLeft()
}

const laterPodmanConf = `[containers]
default_ulimits = []
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
runtime = "runc"
[network]
network_config_dir = "%s/networks"
netavark_plugin_dirs = [%q]
`

func TestContainersOfPodmanTodayAreMembers(t *testing.T) {
	slowContainers(t)
	c := upWithLaterEngines(t)
	c.write("n2", "containers.conf", fmt.Sprintf(laterPodmanConf, c.dir("n2"), filepath.Dir(netavarkPlugin(t))))
	const podman = `CONTAINERS_CONF="$1/containers.conf" podman `
	const create = podman + "network create -d swarmnet-netavark "
	const run = podman + "run -d --ulimit nofile=1024 --ulimit nproc=1024 "
	c.do("n2", "mount -t tmpfs none /var/lib; "+podman+"load -i "+whoamiArchive(t)) // podman has fixed paths there
	t.Log(c.do("n2", podman+"info -f '{{.Version.Version}} {{.Host.NetworkBackendInfo.Version}}'", "netavark"))

	c.fails("n2", create+"nowhere", "nowhere")
	c.fails("n2", create+"--subnet 10.7.0.0/24 app", "leave them out")
	c.do("n2", create+"-o dns=192.0.2.254 app")
	c.do("n2", run+"--name one --network app:service=web,alias=pal,ip=10.7.0.77,mac=02:00:00:00:00:77 "+
		"-p 8085-8086:80-81 "+whoamiImage)
	c.do("n2", podman+"exec one wget -qO- http://db", "10.7.0.77")
	c.do("n2", podman+"inspect one", `"IPAddress": "10.7.0.77"`, "02:00:00:00:00:77")
	c.named("10.7.0.77", "one", "pal", "web")
	c.published("n1", 8080, 1)
	c.nameserver(lab.Outside, "far.example=192.0.2.99")
	c.until("n2", podman+"exec one nslookup -type=a far.example.", "192.0.2.99")
	c.fails("n2", run+"--rm --network app --ip 10.7.0.77 "+whoamiImage, "10.7.0.77")

	t.Log("a second network, with IPv6, while the container runs")
	c.do("n1", `swarmnet network create -d overlay --attachable --ipv6 --subnet 10.8.0.0/24 --subnet fd00:8::/64 two
		swarmnet run -d --name far --network two --ip6 fd00:8::99 -- swarmnet whoami`)
	c.until("n2", create+"-o network=two second")
	c.do("n2", podman+"network connect --ip6 fd00:8::77 second one")
	c.until("n2", podman+"exec one sh -ec 'for h in far db [fd00:8::99]; do wget -qO- http://$h; done'", "fd00:8::77")
	c.do("n2", podman+"network disconnect second one; "+podman+"exec one wget -qO- http://db")
	c.published("n2", 8085, 1)

	t.Log("beside a bridge of Podman")
	c.do("n2", run+"--name mixed --network podman --network app "+whoamiImage)
	c.do("n2", podman+"exec mixed wget -qO- http://db; "+podman+"rm -f mixed")

	c.do("n2", podman+"stop one")
	c.nothingLeft()
	c.do("n2", podman+"start one")
	c.published("n2", 8085, 1)
	c.do("n2", podman+"rm -f one; "+podman+"network rm app second")
	c.nothingLeft()
}
