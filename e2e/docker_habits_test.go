package e2e

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// TestContainersByBareNames has images that are named like programs of the host.
func TestContainersByBareNames(t *testing.T) {
	longContainers(t)
	needContainers(t)
	t.Parallel()
	p := page{hosts(t, 2)}
	const inImage = " sh -c 'test -e /etc/debian_version || echo image'"
	names := []string{"env", "bash"}
	for _, node := range []string{"n1", "n2"} {
		p.withWhoami(node)
		for _, name := range names {
			p.sh(node, "test -e /etc/debian_version && command -v "+name+" && swarmnet tag "+whoamiImage+" "+name)
		}
	}
	p.gives("run --rm --dns 192.0.2.254 env"+inImage, "image") // outside a cluster, too
	p.types("n1", "cluster init --advertise-addr 192.0.2.1")
	token := p.types("n1", "cluster join-token -q worker")
	p.types("n2", "cluster join --advertise-addr 192.0.2.2 --token "+token+" 192.0.2.1")
	laptop := p.laptop("admin")
	for _, name := range names {
		p.gives("run --rm --dns 192.0.2.254 "+name+inImage, "image")
		p.types("n2", "run --rm --dns 192.0.2.254 "+name+inImage, "image")
		p.sh(lab.Outside, laptop+"swarmnet --node n2 run --rm --dns 192.0.2.254 "+name+inImage, "image")
	}
	p.types("n1", "service create -d --pull never --name near bash")
	p.sh(lab.Outside, laptop+"swarmnet service create -d --pull never --name far bash")
	for _, service := range []string{"near", "far"} {
		p.types("n1", "service inspect -f '{{.Spec.Task.Container.Image}}' "+service, "bash:latest")
	}
	for _, program := range []string{"--pull never true", "Xvfb", "/bin/echo"} {
		p.fails(125, "run --rm "+program, "put -- before it")
	}
	p.gives("run --rm -- echo host", "host")
}

func TestContainersWithDockersHabits(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	p.sh("n1", "cd "+t.TempDir()+" && swarmnet run --rm -v ./new:/data"+quietWhoami+" touch /data/f && test -f new/f")
	p.fails(125, "run --link db"+quietWhoami+" true", "swarmnet network create")

	p.types("n1", "service create --name web "+inWhoami)
	p.types("n1", "ps -f label=com.docker.swarm.service.name=web", "web.1")
	p.gives("ps -q -f label=com.docker.swarm.service.name=other", "")

	p.types("n1", "image load <"+imageArchive(t, appImage, appOf(t, "one")))
	p.types("n1", "system prune -f && swarmnet images", strings.Split(appImage, ":")[0])
	p.types("n1", "system prune -af", "Deleted Images:", appImage)
	p.types("n1", "images", "whoami")
}
