package e2e

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"

	"github.com/opencontainers/go-digest"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (c cluster) archiveFile(files imagetest.Files) string {
	path := filepath.Join(c.t.TempDir(), "image.tar")
	c.succeeds(os.WriteFile(path, files.Tar(), 0o644))
	return path
}

func randomLayer(size int) imagetest.Files {
	data := make([]byte, size)
	rand.Read(data)
	return imagetest.Files{rand.Text(): data}
}

// sleeperLayer returns a layer whose /app waits.
func (c cluster) sleeperLayer() imagetest.Files {
	program, err := os.ReadFile("/bin/busybox")
	c.succeeds(err)
	return imagetest.Files{"busybox": program, "app": []byte("#!/busybox sh\nexec /busybox sleep 1d\n")}
}

// bytesSentBy returns the bytes that leave the laptop during a script.
func (c cluster) bytesSentBy(text string) int {
	count := func() int {
		n, err := strconv.Atoi(c.sh(lab.Outside, `awk '/:/ && !/lo:/ {n += $10} END {printf "%d", n}' /proc/net/dev`))
		c.succeeds(err)
		return n
	}
	before := count()
	c.sh(lab.Outside, text, "loading into node n1", "Loaded image: ")
	return count() - before
}

func TestContainersLoadSendsOnlyMissingLayers(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t)
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.startContainerd("n1", "n2")
	c.awaitContainerd("n1", "n2")
	laptop := c.laptop("admin")
	base := randomLayer(20e6)
	for i, least := range []int{21e6, 1e6} {
		f := imagetest.Files{}
		file := c.archiveFile(f.Named("localhost/big:1", f.Image(runtime.GOARCH, base, randomLayer(1e6))))
		sent := c.bytesSentBy(laptop + "cat " + file + " | swarmnet load")
		t.Logf("load %d has sent %d bytes", i+1, sent)
		if sent < least || sent >= 2*least {
			t.Errorf("want about %d", least)
		}
	}

	t.Log("a layer that the node has confirmed outlives its images")
	read := func(name string) []byte {
		text, err := os.ReadFile(filepath.Join(c.Dir(), "admin", name))
		c.succeeds(err)
		return text
	}
	id, err := ca.ParseIdentity(read("cert.pem"), read("key.pem"), read("ca.pem"))
	c.succeeds(err)
	node, err := relay.Dial(t.Context(), c.managerAs(id), "n1")
	c.succeeds(err)
	defer node.Close()
	stream, err := pb.NewImagesClient(node).UploadImages(t.Context())
	c.succeeds(err)
	c.succeeds(stream.Send(&pb.UploadImagesRequest{Layers: []string{digest.FromBytes(base.Tar()).String()}}))
	_, err = stream.Recv()
	c.succeeds(err)
	c.sh("n1", "swarmnet rmi -f $(swarmnet images -q)")
	c.lacks("n1", "swarmnet images", "big")
	thin := imagetest.Files{}
	thin = thin.Named("localhost/thin:1", thin.Image(runtime.GOARCH, base))
	delete(thin, imagetest.Path(base.Tar()))
	c.succeeds(stream.Send(&pb.UploadImagesRequest{Data: thin.Tar()}))
	c.succeeds(stream.CloseSend())
	_, err = stream.Recv()
	c.succeeds(err)

	t.Log("a refused archive changes nothing")
	c.sh(lab.Outside, laptop+"swarmnet --node n2 load -i "+c.archiveFile(thin)+" || echo status $?",
		"missing in the archive", "status 1")
	f := imagetest.Files{}
	foreign := f.Image("s390x")
	native := f.Image(runtime.GOARCH, c.sleeperLayer())
	mixed := c.archiveFile(f.Named("localhost/good:1", native).Named("localhost/foreign:1", foreign))
	c.sh(lab.Outside, laptop+"swarmnet load -i "+mixed+" || echo status $?",
		"is for linux/s390x", "--platform linux/"+runtime.GOARCH, "status 1")
	c.lacks("n1", "swarmnet images", "good")
	c.sh("n1", "swarmnet load --platform "+runtime.GOARCH+" -i "+mixed, "Loaded image: localhost/good:1")

	t.Log("another node copies the image, and a service gets only the platforms that were loaded")
	partial := f.Index(imagetest.Absent("ppc64le"), native)
	archives := map[string]imagetest.Files{
		"partial": f.Named("localhost/partial:1", partial), "twice": f.Named("localhost/twice:1", native, foreign),
	}
	for name, files := range archives {
		c.sh("n1", "swarmnet load -i "+c.archiveFile(files))
		c.runsOnN2(name, runtime.GOARCH, "[linux/"+runtime.GOARCH+"]")
	}
	if runtime.GOARCH == "amd64" { // the program is for amd64, because not every kernel runs those for 386
		only386 := f.Index(imagetest.Absent("amd64"), f.Image("386", c.sleeperLayer()))
		c.sh("n1", "swarmnet load -i "+c.archiveFile(f.Named("localhost/narrow:1", only386)))
		c.runsOnN2("narrow", "386", "[linux/386 linux/386_on_amd64]")
	}
}

// runsOnN2 creates a service with a loaded image, and checks its variant and its placement.
func (c cluster) runsOnN2(name, variant, platforms string) {
	c.t.Helper()
	c.sh("n1", fmt.Sprintf(`swarmnet service create --name %s --image localhost/%[1]s:1 --pull never --dns 127.0.0.9 \
		--constraint node.hostname==n2
		echo "<$(swarmnet exec %[1]s /busybox cat /platform)>"
		swarmnet service inspect -f {{.Spec.Task.Placement.Platforms}} %[1]s`, name), "<"+variant+">", platforms)
}
