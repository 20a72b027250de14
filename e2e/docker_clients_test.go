package e2e

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

func TestE2EManagersOfDockersClientsListenOn2377(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "docker")
	t.Parallel()
	c := hosts(t, 3)
	const notManager = dockerAPI + "! docker node ls 2>&1"
	c.sh("n1", notManager, "This node is not a swarm manager", "cluster init")
	c.sh("n1", dockerAPI+"docker swarm init --listen-addr 0.0.0.0:2377")
	join := dockerAPI + "docker swarm join --token " + c.sh("n1", "swarmnet cluster join-token -q worker")
	c.sh("n2", join+" 192.0.2.1:4747")
	c.sh("n2", notManager, "This node is not a swarm manager", "worker")

	// A worker remembers it through a restart, until it is promoted.
	c.stopDaemon("n2")
	c.startDaemon("n2")
	c.sh("n1", "swarmnet node promote n2")
	c.awaitOutput("n3", join+" 192.0.2.2:2377", "joined")
}

func TestContainersReportAndKeepTheirImages(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	c := hosts(t, 1)
	c.startContainerd("n1")
	load := func(name, label string) {
		config := map[string]any{"Env": []string{"PATH=/bin"}, "Labels": map[string]string{label: ""}}
		c.mustSoon("n1", "load", "-i", imageArchive(t, name, labimage.New(config, busyboxLayer(t))))
	}
	load("localhost/app:1", "first")
	first := c.sh("n1", dockerAPI+`docker run -d --name app --network none localhost/app:1 sleep 1d >/dev/null
		docker image inspect -f '{{.Id}}' localhost/app:1`)
	load("localhost/app:1", "second")
	c.sh("n1", dockerAPI+"docker inspect -f '{{.Image}} {{.Config.Image}} {{.Config.Labels}}' app",
		first+" localhost/app:1 map[first:]")
	c.sh("n1", dockerAPI+"docker ps --no-trunc --format '{{.Image}}'", first)

	load("localhost/kept:1", "keep")
	const names = "; echo \\<$(docker images --format '{{.Repository}}' | sort)\\>"
	c.sh("n1", dockerAPI+"docker rm -f app; docker image prune -af --filter label=nosuch"+names,
		"<localhost/app localhost/app localhost/kept>")
	c.sh("n1", dockerAPI+"docker system prune -af --filter 'label!=keep'"+names, "<localhost/kept>")
}

func TestE2ESimultaneousEditsAllCount(t *testing.T) {
	long(t)
	t.Parallel()
	c := managerWithWorkers(t, 0)
	c.sh("n1", "swarmnet service create --name web --replicas 0 -- swarmnet whoami")
	for kind, name := range map[string]string{"service": "web", "node": "n1"} {
		c.sh("n1", fmt.Sprintf(`seq 10 | xargs -P 10 -I N swarmnet %s update --label-add kN=v %s
			swarmnet %[1]s inspect -f '<{{len .Spec.Labels}}>' %[2]s`, kind, name), "<10>")
	}
}
