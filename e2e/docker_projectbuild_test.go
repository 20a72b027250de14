package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
)

const (
	privateAddr = "198.51.100.7"
	nodeBuilds  = "note: building on node "
)

// buildKitImage stands in for moby/buildkit, with its programs, entrypoint, variable and volume.
func buildKitImage(t *testing.T, dir string) []byte {
	files := imagetest.HostFiles(t, "/usr/sbin/runc")
	for _, name := range []string{"buildkitd", "buildctl", "buildkitd-entrypoint"} {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, labimage.File{Name: "usr/bin/" + name, Mode: 0o755, Data: data})
	}
	files = append(files, labimage.File{Name: "usr/bin/cut", Link: "/bin/busybox"})
	config := map[string]any{
		"Entrypoint": []string{"/usr/bin/buildkitd-entrypoint"},
		"Env":        []string{"PATH=/usr/sbin:/usr/bin:/bin", "BUILDKIT_SETUP_CGROUPV2_ROOT=1"},
		"Volumes":    map[string]any{"/var/lib/buildkit": struct{}{}},
	}
	return labimage.New(config, busyboxLayer(t), files).Archive("moby/buildkit:buildx-stable-1")
}

// upWithoutDocker returns a lab in which a host has Compose, buildx, and a project whose build looks up a private name.
// No Docker engine runs, and the nodes pull BuildKit from a mirror.
func upWithoutDocker(t *testing.T, host string) projectLab {
	tools, _ := filepath.Abs("../.cache/buildkit/bin")
	if _, err := os.Stat(tools + "/docker-buildx"); err != nil {
		t.Skip(".ci/provide buildkit provides BuildKit and buildx")
	}
	c := upForProjects(t, lab.Config{
		DaemonArgs: []string{"--dns", lab.Addr(lab.Outside).String(), "--registry-mirror", "http://" + localRegistry},
	})
	c.nameserver(lab.Outside, "git.office.example="+privateAddr)
	c.serveRegistry("n1", "n2").Push("buildx-stable-1", buildKitImage(t, tools))
	c.path += "export DOCKER_CONFIG=$PWD/config\n"
	c.write(host, "compose.yml", `name: shop
services:
  web: {build: app, develop: {watch: [{path: app/source, action: rebuild}]}}
`)
	c.write(host, "app/Dockerfile", `FROM scratch
COPY busybox /bin/
RUN ["busybox", "sh", "-c", "busybox --install -s /bin; nslookup -type=a git.office.example >/found"]
COPY source /
STOPSIGNAL SIGKILL
CMD ["sleep", "1d"]
`)
	c.do(host, "cp /bin/busybox app/; echo one >app/source; mkdir -p config/cli-plugins; "+
		"ln -s "+tools+"/docker-buildx config/cli-plugins/")
	return c
}

// `make e2e-vm SUITE=builds` also runs this test, on a host with cgroup version 2.
func TestContainersBuildOnAHostWithoutDocker(t *testing.T) {
	slowContainers(t)
	c := upWithoutDocker(t, "n1")
	c.do("n1", c.path+"mkdir few; ln -s $(command -v swarmnet) $(command -v docker-compose) few/")
	compose := c.path + "env PATH=$PWD/few swarmnet compose "
	c.do("n1", compose+"up -d --build", nodeBuilds+"n1 with buildx, because docker is not installed")
	c.sh("n1", "swarmnet exec shop-web-1 cat /found", privateAddr)
	before := c.must("n1", "ps", "-q")
	c.do("n1", compose+"up -d --build")
	if after := c.must("n1", "ps", "-q"); after != before {
		t.Errorf("an unchanged source has replaced the containers %q by %q", before, after)
	}
	t.Log("the cgroups that BuildKit has created hinder neither a restart nor the removal")
	c.sh("n1", "swarmnet restart buildx_buildkit_default; swarmnet rm -f buildx_buildkit_default")
}

func TestContainersBuildOnEachNode(t *testing.T) {
	slowContainers(t)
	c := upWithoutDocker(t, lab.Outside)
	c.types(1, "export DOCKER_CONFIG=$PWD/empty; on n2 up -d", "install Docker's buildx plugin")
	if said := c.types(0, "on n2 up -d; on n2 exec web cat /found", privateAddr); strings.Count(said, nodeBuilds) != 1 {
		t.Errorf("expected one note about the build:\n%s", said)
	}
	if said := c.types(0, "on n2 up -d"); strings.Contains(said, nodeBuilds) {
		t.Errorf("nothing is built, but:\n%s", said)
	}
	c.types(0, "echo second >app/source; on n2 run --rm --build web cat /source", "second")
	c.types(1, "mv app/source .; on n2 up -d --build")
	c.types(0, "mv source app/; on n2 exec web grep one /source")

	t.Log("watch rebuilds")
	c.types(0, "setsid swarmnet --node n2 compose watch >watch.log 2>&1 </dev/null & echo $! >watch.pid")
	c.soon("cat watch.log", "Watch enabled", nodeBuilds+"n2")
	c.types(0, "echo watched >app/source")
	c.soon("on n2 exec web cat /source", "watched")
	c.types(0, "kill $(cat watch.pid)")

	t.Log("a second node has its own cache")
	c.soon("swarmnet volume ls --cluster", "in use by buildx")
	c.types(0, "on n1 -p other up -d")
	c.soon("swarmnet volume ls --cluster | grep -c 'in use by buildx'", "2")
	if said := c.types(0, "swarmnet doctor || true", "images run on containerd"); strings.Contains(said, "buildx") {
		t.Errorf("doctor reports the builders:\n%s", said)
	}

	t.Log("a stack is built where docker leads, and a failed build changes no tag")
	c.write("n1", "stack.yml", "services: {a: {build: "+c.dir(lab.Outside)+"/app}, b: {build: b, depends_on: [a]}}")
	c.write("n1", "b/Dockerfile", "FROM scratch\nCOPY busybox /\nCMD [\"/busybox\", \"sleep\", \"1d\"]\n")
	deploy := "export DOCKER_HOST=unix:///run/swarmnet/docker.sock DOCKER_CONFIG=" + c.dir(lab.Outside) + "/config\n" +
		"swarmnet stack deploy -c stack.yml --build --builder docker site 2>&1"
	c.do("n1", deploy+" || echo status $?", "Building localhost/site_b", "the cluster is unchanged", "status 1")
	c.lacks("n1", "swarmnet images", "site_a")
	c.do("n1", "cp /bin/busybox b/; "+deploy+"; swarmnet exec site_a.1 cat /found", "on the node", privateAddr)
	c.do("n1", "was=$(swarmnet stack ps -q site); "+deploy+`; test "$was" = "$(swarmnet stack ps -q site)"`)
}
