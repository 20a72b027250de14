package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
)

// One task with a port in host mode on one node is the hardest case: its successor has no other place.
func TestContainersOutlastTheirRegistry(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t)
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}}
	p.startContainerd("n1")
	r := p.serveRegistry("n1")
	const image, size = localRegistry + "/app:1", 4 << 20
	serves := func(version string) {
		t.Helper()
		p.types("n1", "run --rm --network host --image "+image+" wget -qO- "+web("n1"), version)
	}
	r.Push("1", release(t, "one", size))
	r.Set(registrytest.Faults{CutAfter: 1 << 20, NoDigest: true})
	p.types("n1", "image pull "+image)
	p.types("n1", "service create --name app --init --update-monitor 100ms --update-failure-action rollback "+
		"--replicas-max-per-node 1 -p published=8080,target=80,mode=host --image "+image)
	p.types("n1", "service inspect app", `"linux/`)
	serves("one")

	hold := make(chan struct{})
	second := r.Push("1", release(t, "two", size))
	r.Set(registrytest.Faults{Hold: hold})
	p.types("n1", "service update -d app --image "+image)
	p.printsSoon("pulling its image", "service", "inspect", "app")
	serves("one")
	close(hold)
	p.printsSoon("completed", "service", "inspect", "app", "--format", "{{.Update.State}}")
	serves("two")

	// The node has both versions, and must not choose between them.
	r.Set(registryDown)
	p.fails(1, "service update app --image "+image, "503")
	p.types("n1", "service inspect app --format '{{.Spec.Task.Container.Image}}'", second)

	tasks := p.types("n1", "ps -q -f status=running -f name=app")
	r.Set(registrytest.Faults{})
	p.fails(1, "service update app --image "+image+"@sha256:"+strings.Repeat("0", 64), "rolled back")
	if now := p.types("n1", "ps -q -f status=running -f name=app"); now != tasks {
		t.Errorf("an image that does not exist has replaced %s by %s", tasks, now)
	}
	serves("two")

	// Several tasks share each request, and none comes before its time.
	third := r.Push("1", release(t, "three", 0))
	r.Set(registrytest.Faults{Status: http.StatusTooManyRequests, RetryAfter: "2"})
	p.types("n1", "service create -d --name many --replicas 3 --init --restart-condition none --image "+image+"@"+third)
	p.printsSoon("429", "service", "inspect", "many")
	labtest.Eventually(t, "a second request", func() error {
		requests, _ := r.Seen()
		if len(requests) < 2 {
			return fmt.Errorf("there are %d", len(requests))
		}
		if pause := requests[1].Sub(requests[0]); pause < 2*time.Second {
			t.Errorf("the node has asked again after %v", pause)
		}
		return nil
	})
	r.Set(registrytest.Faults{})
	p.printsSoon("3/3", "service", "ls")
}

// A lookup that fails may hide a push, so no client gets the node's copy, or the version that runs, without asking for it.
func TestContainersRefuseADeployWhileTheLookupFails(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}}
	p.startContainerd("n1")
	r := p.serveRegistry("n1")
	const image = localRegistry + "/app:1"
	digest := r.Push("1", release(t, "one", 0))
	const file = `{version: "3.8", services: {app: {image: "` + image + `", init: true, dns: 127.0.0.9}}}`
	p.sh("n1", "echo '"+file+"' >/run/stack.yml")
	const deploy, update = "stack deploy -c /run/stack.yml ", "service update s_app --image " + image
	p.types("n1", deploy+"s")
	r.Push("1", release(t, "two", 0))

	for _, faults := range []registrytest.Faults{registryDown, {Password: "unknown"}} {
		r.Set(faults)
		for command, fix := range map[string]string{
			"swarmnet " + deploy + "s":                    "--resolve-image changed",
			"swarmnet " + deploy + "new":                  "--resolve-image never",
			"swarmnet " + update:                          "leave out --image",
			"swarmnet service create -d --image " + image: "--no-resolve-image",
			"docker " + deploy + "s":                      "--resolve-image changed",
			"docker " + update + " -d":                    "without --image",
		} {
			p.sh("n1", dockerAPI+command+` 2>&1 || echo "status $?"`, fix, "status 1")
		}
	}
	p.types("n1", deploy+"s --resolve-image changed", "unchanged")
	p.sh("n1", dockerAPI+"docker "+deploy+"s --resolve-image changed; swarmnet service inspect s_app", digest)

	t.Log("an image that was pulled beforehand needs no registry")
	p.types("n1", deploy+"new --resolve-image never", "is deployed")
}

// The time of a pull is no time at work, so it does not turn a broken server into periodic work.
func TestContainersRollBackAServerThatExitsAfterASlowPull(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}}
	p.startContainerd("n1")
	r := p.serveRegistry("n1")
	const image = localRegistry + "/app:1"
	r.Push("1", release(t, "one", 0))
	p.types("n1", "service create --name app --init --dns 127.0.0.9 --health-cmd true --health-interval 200ms "+
		"--update-monitor 5s --update-failure-action rollback --image "+image)

	hold := make(chan struct{})
	ballast := labimage.File{Name: "ballast", Data: []byte(strings.Repeat("two", 1<<20))}
	printsUsage := map[string]any{"Env": []string{"PATH=/bin"}, "Cmd": []string{"sh", "-c", "echo usage"}}
	broken := r.Push("1", labimage.New(printsUsage, busyboxLayer(t), []labimage.File{ballast}).Archive("app:1"))
	r.Set(registrytest.Faults{Hold: hold})
	time.AfterFunc(limits.PeriodicWork+2*time.Second, func() { close(hold) }) // the pull's duration is the input
	p.fails(1, "service update app --image "+image+"@"+broken, "rolled back", "exit status 0")
}
