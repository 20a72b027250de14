package e2e

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
)

func TestContainersRunUntilTheTargetOfAMoveHasTheirImages(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	p, r := withRegistry(t, 1, 2)
	const create = createSleeper + "--no-resolve-image " // a tag does not come from other nodes
	p.types("n1", create+"--name db -v data:/data --image "+p.pushAndPull(r, "db")+" 1d")
	p.types("n1", "service create --init --no-resolve-image --name side --network service:db --image "+
		p.pushAndPull(r, "side")) // it has the resolver of db
	p.types("n1", create+"--name idle -v data:/data:ro --image "+p.pushAndPull(r, "idle")+" 1d")
	p.types("n1", "service scale idle=0")
	p.types("n1", "exec db.1 sh -c 'echo row >/data/1'")
	p.types("n1", "node update --availability active n3")
	tasks := p.types("n2", "ps -q -f status=running")
	nothingHasStopped := func() {
		t.Helper()
		if now := p.types("n2", "ps -q -f status=running"); now != tasks {
			t.Fatalf("n2 runs %q, want %q", now, tasks)
		}
		p.hasCopies("data", "n2=current")
	}

	t.Log("the login has expired")
	r.Set(registrytest.Faults{Status: http.StatusForbidden})
	p.fails(1, "volume move -d data n3", "n3 cannot get the image of db.1", "denies access")
	nothingHasStopped()

	t.Log("only the image of the sidecar is missing")
	r.Set(registrytest.Faults{})
	p.types("n3", "image pull "+localRegistry+"/db:db")
	r.Set(registrytest.Faults{Status: http.StatusNotFound})
	p.fails(1, "volume move -d data n3", "n3 cannot get the image of side.1", "does not have it")
	nothingHasStopped()

	t.Log("the target pulls with the login of the service, and is drained meanwhile")
	p.sh("n1", fmt.Sprintf(`export DOCKER_CONFIG=%s; mkdir -p $DOCKER_CONFIG
		echo '{"auths": {%q: {"username": "ann", "password": %q}}}' >$DOCKER_CONFIG/config.json
		swarmnet service update --with-registry-auth side`, p.DockerConfig("n1"), localRegistry, registryPassword))
	hold := make(chan struct{})
	r.Set(registrytest.Faults{Password: registryPassword, Hold: hold})
	move := p.startCommand("n1", "sh", "-c", "exec swarmnet volume move data n3 2>&1")
	move.prints(t, "getting the image of side.1")
	p.types("n1", "node update --availability drain n3")
	close(hold)
	move.prints(t, "node n3 cannot take")
	nothingHasStopped()

	t.Log("a service without tasks needs no image")
	p.types("n1", "node update --availability active n3")
	p.types("n1", "volume move data n3")
	p.runsOn("side", "n3")
	p.types("n1", "exec db.1 cat /data/1", "row")
}

// The target has its session with one of the two managers, and only the one that moves knows why it needs the image.
func TestContainersMoveWithImagesFromOtherNodes(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	p, r := withRegistry(t, 2, 1)
	services := map[string]string{"n1": "one", "n2": "two"} // by the manager that moves them
	for _, name := range services {
		image := p.pushAndPull(r, name)
		p.types("n1", createSleeper+fmt.Sprintf("--name %s -v %[1]s:/data --image %s 1d", name, image))
	}
	p.types("n1", "node update --availability active n3")
	r.Set(registrytest.Faults{Status: http.StatusForbidden})
	for manager, name := range services {
		p.types(manager, "volume move -d "+name+" n3")
		p.types("n3", "images", localRegistry+"/"+name)
		p.runsOn(name, "n3")
	}
}
