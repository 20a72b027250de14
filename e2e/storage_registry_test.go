package e2e

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

const (
	tlsRegistry      = "192.0.2.254:5000"
	plainRegistry    = "192.0.2.254:5001"
	registryPassword = "open-sesame"
)

// registriesStart runs Debian's docker-registry twice on one store, with and without TLS.
const registriesStart = `
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out ca.crt -subj /CN=lab \
	-addext subjectAltName=IP:192.0.2.254 2>/dev/null
serve() {
	echo "{version: 0.1, storage: {filesystem: {rootdirectory: $PWD/store}}, http: {addr: '192.0.2.254:$1', $2},
		auth: {htpasswd: {realm: lab, path: htpasswd}}}" >$1.yml
	setsid docker-registry serve $1.yml >$1.log 2>&1 </dev/null &
	until grep -qs listening $1.log; do kill -0 $! || { cat $1.log; exit 1; }; sleep 0.05; done
}
serve 5000 'tls: {certificate: ca.crt, key: key}'
serve 5001 ''`

// startRegistries returns the directory of the registries on the outside host.
func (c cluster) startRegistries() string {
	c.t.Helper()
	dir := filepath.Join(c.Dir(), lab.Outside)
	hash, err := bcrypt.GenerateFromPassword([]byte(registryPassword), bcrypt.MinCost)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "htpasswd"), append([]byte("ann:"), hash...), 0o600)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.sh(lab.Outside, "cd "+dir+registriesStart)
	return dir
}

// pushApp gives the tag app:1 to a version of the image, by containerd's own client.
func (c cluster) pushApp(version string) {
	c.t.Helper()
	const name = plainRegistry + "/app:1"
	c.sh("n1", fmt.Sprintf("ctr images import --no-unpack %s; ctr images push --plain-http -u ann:%s %s\n"+
		"ctr images rm --sync %[3]s", imageArchive(c.t, name, appOf(c.t, version)), registryPassword, name))
}

// logIn writes the file of `docker login` on a node, and returns the secret in it.
func (c cluster) logIn(node, password string) string {
	c.t.Helper()
	secret := base64.StdEncoding.EncodeToString([]byte("ann:" + password))
	c.sh(node, fmt.Sprintf(`echo '{"auths": {%q: {"auth": %q}, %q: {"auth": %[2]q}}}' >%[4]s/config.json`,
		tlsRegistry, secret, plainRegistry, c.DockerConfig(node)))
	return secret
}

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
