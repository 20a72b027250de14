package e2e

import (
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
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
	echo $! >$1.pid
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

// localRegistry needs no flag of the daemon, because it is on loopback.
const localRegistry = "127.0.0.1:5000"

// registryDown asks for a pause that is too long for a lookup, which therefore fails at once.
var registryDown = registrytest.Faults{Status: http.StatusServiceUnavailable, RetryAfter: "10"}

// serveRegistry returns a registry that answers at localRegistry of some nodes.
func (c cluster) serveRegistry(nodes ...string) *registrytest.Registry {
	c.t.Helper()
	r := new(registrytest.Registry)
	for _, node := range nodes {
		server := &http.Server{Handler: r}
		go server.Serve(c.listenOn(node, localRegistry))
		c.t.Cleanup(func() { server.Close() })
	}
	return r
}

// listenOn opens a TCP port on a host of the lab.
func (c cluster) listenOn(node, addr string) net.Listener {
	c.t.Helper()
	name := strings.TrimSpace(c.sh(node, "readlink /proc/self/ns/net"))
	paths, _ := filepath.Glob("/proc/[0-9]*/ns/net")
	var l net.Listener
	for _, path := range paths {
		if link, _ := os.Readlink(path); link == name && l == nil {
			_ = netns.Do(path, func() (err error) { l, err = net.Listen("tcp", addr); return err })
		}
	}
	if l == nil {
		c.t.Fatalf("cannot listen at %s on %s", addr, node)
	}
	return l
}

// release returns an archive with a web server that answers its version, and with a layer of some size.
func release(t *testing.T, version string, size int) []byte {
	return labimage.New(map[string]any{"Env": []string{"PATH=/bin"}, "Cmd": []string{"httpd", "-f", "-h", "/tmp"}},
		busyboxLayer(t), []labimage.File{
			{Name: "tmp/index.html", Mode: 0o644, Data: []byte(version)},
			{Name: "ballast", Data: []byte(strings.Repeat(version, size/len(version)))},
		}).Archive("app:1")
}
