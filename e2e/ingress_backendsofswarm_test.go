package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// Both clusters have the managers n1 to n3 and the worker n4, and get the same commands from Docker's CLI.
func TestContainersOfferedToProxiesAsInSwarm(t *testing.T) {
	slowContainers(t)
	engines, _ := filepath.Abs("../.cache/later-engines") // make e2e SUITE=slow-containers unpacks them
	needContainers(t, "docker", filepath.Join(engines, "usr/sbin/dockerd"))
	t.Parallel()
	const difference = "Unlike in Swarm, a service's last tasks stay `running` while their node is down."
	page, err := os.ReadFile("../docs/reference/docker-api.md")
	if err != nil || !strings.Contains(strings.Join(strings.Fields(string(page)), " "), difference) {
		t.Errorf("docker-api.md does not name the difference (%v)", err)
	}
	t.Run("swarm", func(t *testing.T) { offersLiveTasks(upSwarmOfFour(t, engines), "/run/docker.sock", "") })
	t.Run("swarmnet", func(t *testing.T) {
		config := lab.Config{Binary: binary, Workers: 1, DaemonArgs: []string{"--dns", lab.Addr(lab.Outside).String()}}
		c := cluster{labtest.Up(t, config), t}
		c.withWhoami("n1", "n2", "n3", "n4")
		c.awaitContainerd("n1", "n2", "n3", "n4")
		offersLiveTasks(c, "/run/swarmnet/docker.sock", "solo:dead:2 ")
	})
}

func upSwarmOfFour(t *testing.T, engines string) cluster {
	c := engineLab{hosts(t, 4)}
	archive := whoamiArchive(t)
	for _, node := range []string{"n1", "n2", "n3", "n4"} {
		c.do(node, fmt.Sprintf("mount -t overlay -o 'lowerdir=%s/usr:/usr' none /usr", engines))
		c.startContainerd(node)
		c.startDockerWith(node, "")
		c.do(node, "docker load -i "+archive)
	}
	t.Log("Docker", c.do("n1", "docker version -f '{{.Server.Version}}'"))
	c.do("n1", "docker swarm init --advertise-addr 192.0.2.1")
	for _, join := range [][2]string{{"n2", "manager"}, {"n3", "manager"}, {"n4", "worker"}} {
		token := c.do("n1", "docker swarm join-token -q "+join[1])
		c.do(join[0], fmt.Sprintf("docker swarm join --advertise-addr %s 192.0.2.1 --token %s", lab.Addr(join[0]), token))
	}
	return c.cluster
}

// offeredTasks prints SERVICE:NODE:RELEASE for the tasks that Traefik would use. NODE is "dead" if it matches $dead, and
// otherwise "live".
const offeredTasks = `for s in solo spread web; do
	for task in $(docker service ps -q -f desired-state=running $s); do
		set -- $(docker inspect --type task -f '{{.Status.State}} {{.NodeID}} {{.Spec.ContainerSpec.Labels.release}}' $task)
		[ "$1" = running ] || continue
		node=$(docker node inspect -f '{{.Description.Hostname}}' $2)
		[[ $node =~ $dead ]] && echo $s:dead:$3 || echo $s:live:$3
	done
done | sort | xargs`

// offersLiveTasks checks the tasks that a proxy would use after each event. lastTask is what remains of the service
// whose only task is on the dead worker.
func offersLiveTasks(c cluster, socket, lastTask string) {
	docker := "export DOCKER_HOST=unix://" + socket + "; "
	offers := func(via, dead, want string) {
		c.t.Helper()
		c.awaitOutput(via, docker+"dead='"+dead+"'; "+offeredTasks, "^"+regexp.QuoteMeta(strings.TrimSpace(want))+"$")
		c.t.Log(want)
	}
	live := func(release, nodes int) string {
		return strings.Repeat(fmt.Sprintf("spread:live:%d ", release), 4) +
			strings.Repeat(fmt.Sprintf("web:live:%d ", release), nodes)
	}
	c.sh("n1", docker+`create() {
			docker service create -d --no-resolve-image --dns 192.0.2.254 --container-label release=1 "$@" `+whoamiImage+`
		}
		create --name web --mode global; create --name spread --replicas 4; create --name solo --constraint node.hostname==n4`)
	offers("n1", "none", "solo:live:1 "+live(1, 4))

	c.sh("n1", docker+`for s in web spread solo; do
		docker service update -d --no-resolve-image --container-label-add release=2 $s; done`)
	offers("n1", "none", "solo:live:2 "+live(2, 4))

	c.succeeds(c.Kill("n4"))
	offers("n1", "n4", lastTask+live(2, 3))

	leader := c.sh("n1", docker+`docker node ls --format '{{if eq .ManagerStatus "Leader"}}{{.Hostname}}{{end}}'`)
	c.succeeds(c.Kill(leader))
	survivor := map[string]string{"n1": "n2", "n2": "n3", "n3": "n1"}[leader]
	offers(survivor, "n4|"+leader, lastTask+live(2, 2))
}
