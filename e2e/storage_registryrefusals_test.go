package e2e

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
)

// createSleeper begins the command for a service that ends with its image and a duration.
const createSleeper = "service create --init --dns 127.0.0.9 --update-monitor 1ms --entrypoint sleep "

// withRegistry returns three or four nodes with containerd and a registry. Only n2 takes tasks.
func withRegistry(t *testing.T, managers, workers int) (page, *registrytest.Registry) {
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: managers, Workers: workers}), t}}
	nodes := []string{"n1", "n2", "n3", "n4"}[:managers+workers]
	p.startContainerd(nodes...)
	p.awaitContainerd(nodes...)
	for _, node := range nodes {
		if node != "n2" {
			p.types("n1", "node update --availability pause "+node)
		}
	}
	return p, p.serveRegistry(nodes...)
}

// pushAndPull returns a new image that n1 and n2 have, so that n3 gets no spare copy.
func (p page) pushAndPull(r *registrytest.Registry, name string) string {
	p.t.Helper()
	r.Push(name, release(p.t, name, 1<<16))
	image := localRegistry + "/" + name + ":" + name
	p.types("n1", "image pull "+image)
	p.types("n2", "image pull "+image)
	return image
}

func TestContainersFailOverWhileTheirRegistryRefuses(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	for _, status := range []int{http.StatusForbidden, http.StatusNotFound} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			t.Parallel()
			p, r := withRegistry(t, 1, 3)
			image := p.pushAndPull(r, "one")
			p.types("n4", "image pull "+image) // two copies outlast n2
			p.types("n1", createSleeper+"--name pinned --image "+image+" 1d")
			p.types("n1", createSleeper+"--name bytag --no-resolve-image --image "+p.pushAndPull(r, "two")+" 1d")
			p.types("n1", "node update --availability active n3")

			r.Set(registrytest.Faults{Status: status})
			p.suffer("n2", powerCut)
			p.types("n1", "node rm --force n2")
			p.printsSoon("the registry d", "service", "ps", "--no-trunc", "bytag") // denies access, or does not have it
			p.runsOn("pinned", "n3")
			p.types("n1", "exec pinned.1 cat /tmp/index.html", "one")
		})
	}
}
