package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

// consoleText returns the blocks of a page that are marked "console", after a newline.
func consoleText(t *testing.T, page string) string {
	blocks, _, err := manual.Read(page)
	if err != nil {
		t.Fatal(err)
	}
	text := "\n"
	for _, b := range blocks {
		if b.Info == "console" {
			text += b.Text
		}
	}
	return text
}

// TestContainersOfTheTutorial types the commands of the tutorial.
func TestContainersOfTheTutorial(t *testing.T) {
	longContainers(t)
	needContainers(t)
	t.Parallel()
	shell, observes := readerShell(t, ".."), regexp.MustCompile(` (probe|doctor|ls|ps)\b`)
	for _, step := range manual.Steps(consoleText(t, "../docs/start/tutorial.md")) {
		command, shown := step.Command, step.Shown
		try := func() error {
			out, err := shell(command)
			findsFault := strings.Contains(command, " doctor")
			if (err != nil) != findsFault || !manual.Shows(shown, out) {
				return fmt.Errorf("%s: error %v, output:\n%s\nthe tutorial shows:\n%s", command, err, out, shown)
			}
			return nil
		}
		if observes.MatchString(command) {
			labtest.Eventually(t, "the tutorial's output", try)
		} else if err := try(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestContainersInALab loads an image while one node is off, and before another exists.
func TestContainersInALab(t *testing.T) {
	longContainers(t)
	needContainers(t)
	t.Parallel()
	image := labimage.New(map[string]any{"Cmd": []string{"/bin/echo", "hello"}}, busyboxLayer(t))
	out, err := readerShell(t, t.TempDir())(`set -x
		swarmnet lab up --containerd
		swarmnet lab kill n1
		echo rubbish | swarmnet lab load && exit 1
		swarmnet lab load <` + imageArchive(t, "docker.io/library/hello:1", image) + `
		swarmnet lab exec n2 -- swarmnet pull localhost/lacking:1 2>err && exit 1
		grep 'swarmnet lab load' err
		swarmnet lab exec n2 -- swarmnet service create --name slip --dns 127.0.0.9 localhost/whoami:1 --replicas 2 >out 2>&1 && exit 1
		grep 'all flags before the image' out
		swarmnet node ls 2>err && exit 1
		grep 'for your lab' err
		swarmnet lab add
		swarmnet lab start n1
		for node in n1 n2 n4; do
			test "$(swarmnet lab exec $node -- swarmnet run --rm --dns 127.0.0.9 --image hello:1)" = hello
		done`)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
