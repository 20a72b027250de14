package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// TestContainersFromALaptop types the tutorial's last part into a terminal, with the client-only build.
func TestContainersFromALaptop(t *testing.T) {
	slowContainers(t)
	pg, files := postgresFiles(t)
	needContainers(t, "script")
	dir := t.TempDir()
	build := exec.Command("go", "build", "-tags", "client", "-o", dir+"/swarmnet", "../cmd/swarmnet")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	image := programImageWith(t, map[string]any{"Env": []string{"PATH=/bin:/usr/bin:" + pg + "/bin", "PGHOST=/tmp"}},
		"docker.io/library/postgres:17", strings.Replace(postgresStart, "--username web", "--username postgres", 1),
		append(files, pg+"/bin/psql", pg+"/bin/pg_isready")...)
	c := managerWithWorkers(t, 2)
	c.startContainerd(three...)
	c.awaitContainerd(three...)
	c.must("n1", "cluster", "admin-cert", "-o", dir+"/admin")
	page, err := os.ReadFile("../docs/start/tutorial.md")
	c.succeeds(err)
	c.succeeds(os.WriteFile(dir+"/typed", regexp.MustCompile("export SWARMNET_HOST[^`]*").Find(page), 0o600))
	c.succeeds(os.CopyFS(dir+"/examples/shop", os.DirFS("../examples/shop")))
	c.sh(lab.Outside, "cd "+dir+"; ln -s "+image+` postgres.tar; export PATH=$PWD:$PATH PAGER=cat
		sed -i 's|/var/lib/postgresql||; s|postgres:17|&\n    dns: 127.0.0.9|' examples/shop/stack.yml
		swarmnet daemon 2>&1 || timeout 600 script -qec 'bash -ex typed' /dev/null`,
		"only a client", "moved to", "42 apples")
}

func TestContainersNeedNoRegistry(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t)
	t.Parallel()
	c := managerWithWorkers(t, 2)
	c.startContainerd(three...)
	c.awaitContainerd(three...)
	load := func(name, version string) string {
		config := map[string]any{"Cmd": []string{"/bin/sleep", "1d"}, "StopSignal": "SIGKILL"}
		top := []labimage.File{{Name: "version", Mode: 0o644, Data: []byte(version)}}
		return "swarmnet load -i " + imageArchive(t, name, labimage.New(config, busyboxLayer(t), top)) + "\n"
	}
	const create = "swarmnet service create --dns 127.0.0.9 --update-monitor 1ms --image "
	const update = "swarmnet service update --image localhost/app app; swarmnet exec app.n2 cat /version"
	c.sh("n3", load("localhost/app:latest", "first")+load("localhost/private:1", "private"))
	c.sh("n1", create+"localhost/private:1 --name private"+onN3)
	c.sh("n1", create+"localhost/app --name app --mode global; swarmnet cp app.n2:/version -", "first")
	c.sh(lab.Outside, c.laptop("admin")+load("localhost/app:latest", "second")+update, "second")
	c.sh("n3", load("localhost/app:latest", "third"))
	c.sh("n1", update, "second")
	c.sh("n1", "swarmnet --node n3 tag localhost/app localhost/app;"+update, "third")

	t.Log("a worker gets no other image, and none of its parts")
	id, err := ca.Load(filepath.Join(c.Dir(), "n2/data/identity"))
	c.succeeds(err)
	imageOf := func(service string) string {
		return c.sh("n1", "swarmnet service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} "+service)
	}
	app, private, worker := imageOf("app"), imageOf("private"), pb.NewRelayClient(c.managerAs(id))
	for _, pair := range [][2]string{{app, app}, {private, private}, {app, private}} {
		_, digest, _ := strings.Cut(pair[1], "@")
		stream, err := worker.FetchBlob(t.Context(), &pb.BlobRequest{Node: "n3", Image: pair[0], Digest: digest})
		c.succeeds(err)
		if _, err := stream.Recv(); status.Code(err) != map[string]codes.Code{private: codes.NotFound}[pair[1]] {
			t.Errorf("the manifest of %s as a part of %s: %v", pair[1], pair[0], err)
		}
	}

	t.Log("a node that cannot reach the registry gets its image from the others")
	c.serveRegistry("n1", "n3").Push("1", release(t, "pushed", 0))
	c.sh("n1", create+localRegistry+"/site:1 --name site --init --mode global"+onN3)
	c.sh("n1", "swarmnet service update --constraint-rm node.hostname==n3 site; swarmnet cp site.n2:/tmp -", "pushed")

	t.Log("the spare copy outlives the node that has loaded an image")
	c.awaitOutput("n1", "swarmnet images", "private")
	c.lacks("n2", "swarmnet images", "private")
	c.suffer("n3", daemonKilled)
	c.sh("n1", create+"localhost/private:1 --name again --constraint node.hostname==n2 2>&1", "no answer from n3")
}
