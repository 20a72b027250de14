package e2e

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

func TestContainersFromARegistryWithAPassword(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t, "docker-registry", "openssl")
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}}
	p.startContainerd("n1", "n2")
	dir := p.startRegistries()
	p.pushApp("one")
	const image = tlsRegistry + "/app:1"
	const version = "run --rm --entrypoint cat --image " + image

	p.fails(1, "image pull "+image, "not trusted", "certs.d/"+tlsRegistry)
	for _, n := range []string{"n1", "n2"} {
		p.sh(n, fmt.Sprintf("install -D -t %s/certs.d/%s %s/ca.crt", p.DockerConfig(n), tlsRegistry, dir))
	}
	p.fails(1, "image pull "+image, "denies access", "config.json")
	p.logIn("n1", "wrong")
	p.fails(1, "service create --image "+image, "denies access")
	secret := p.logIn("n1", registryPassword)
	p.fails(1, "image pull "+tlsRegistry+"/app:nosuch", "does not have it")
	p.fails(1, "image pull "+plainRegistry+"/app:1", "--insecure-registry "+plainRegistry)
	p.fails(1, "image pull 192.0.2.254:5002/app", "cannot be reached")
	p.types("n1", version+" version 2>&1", "pulling "+image+": 100%", "one")

	// n2 can pull only after the tag has moved, and must get the service's version all the same. Until it is denied,
	// n1 must lack the image, or n2 could get a spare copy first.
	p.types("n1", "rmi -f "+image+" && swarmnet node update --availability pause n1")
	p.types("n1", "service create -d --name app --mode global --restart-delay 500ms --update-monitor 100ms --init "+
		"--entrypoint sleep --image "+image+" 1d")
	p.printsSoon("denies access", "service", "ps", "--no-trunc", "app")
	p.types("n1", "node update --availability active n1")
	p.pushApp("two")
	p.logIn("n2", registryPassword)
	p.printsSoon("2/2", "service", "ls")
	runs := func(want string) {
		t.Helper()
		for _, n := range []string{"n1", "n2"} {
			p.types(n, "exec $(swarmnet ps -q) cat version", want)
		}
	}
	runs("one")
	p.gives(version+" version", "one")
	p.gives(version+" --pull always version", "two")
	p.types("n1", "service update app --image "+image)
	runs("two")
	p.sh("n1", fmt.Sprintf("absent -r -e %s -e %s %s/n?/data", secret, registryPassword, p.Dir()))

	p.stopDaemon("n2")
	p.startDaemon("n2", "--insecure-registry", plainRegistry)
	p.types("n2", "image pull "+plainRegistry+"/app:1", "@sha256:")

	p.pushApp("three")
	p.sh("n1", "grep -rl StopSignal "+dir+"/store | xargs sed -i s/SIGUSR1/SIGUSR2/")
	p.fails(1, "image pull "+image, "damaged")
	p.sh("n1", "rm -r "+dir+"/store")
	p.types("n1", "service rollback app")
	runs("one")
	p.fails(1, "service create -d --replicas 0 --image "+image, "--no-resolve-image")
}
