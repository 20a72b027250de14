package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// whoamiImage has busybox and runs `swarmnet whoami`. Its registry is loopback, so no pull of it leaves a node.
const whoamiImage = "localhost/whoami:1"

// needContainers skips the test if this machine lacks root, containerd or one of the programs. Under
// `make e2e SUITE=long-containers` as root, the test fails instead.
func needContainers(t *testing.T, programs ...string) {
	t.Helper()
	if testenv.Quick() {
		t.Fatal("a test with containers is not quick: call longContainers or slowContainers first")
	}
	err := lab.CanRunContainerd()
	for _, program := range append(programs, "busybox") {
		if err == nil {
			_, err = exec.LookPath(program)
		}
	}
	if err != nil && os.Geteuid() == 0 && os.Getenv("SWARMNET_REQUIRE_CONTAINERS") != "" {
		t.Fatal(err)
	}
	if err != nil {
		t.Skip(err)
	}
}

func busyboxLayer(t *testing.T) []labimage.File {
	t.Helper()
	files, err := labimage.Busybox()
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// whoamiArchive returns the path of a file with whoamiImage.
func whoamiArchive(t *testing.T) string {
	t.Helper()
	im, err := labimage.Whoami(binary, busyboxLayer(t))
	if err != nil {
		t.Fatal(err)
	}
	return imageArchive(t, whoamiImage, im)
}

// imageArchive writes an image to a file that every engine can load, and returns its path.
func imageArchive(t *testing.T, name string, im labimage.Image) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "image.tar")
	if err := os.WriteFile(path, im.Archive(name), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}
