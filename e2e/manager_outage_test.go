package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
)

// This file has what the tests of programs with data share: their images, their volumes, and the outages of nodes.

// programImage returns the archive of an image with busybox, flock, files of this machine with their libraries, and the
// script /start as its command. It runs as the user web, who owns /data.
func programImage(t *testing.T, name, script string, paths ...string) string {
	t.Helper()
	return programImageWith(t, map[string]any{}, name, script, paths...)
}

// programImageWith is programImage with further settings, such as Volumes.
func programImageWith(t *testing.T, config map[string]any, name, script string, paths ...string) string {
	t.Helper()
	files := []labimage.File{
		{Name: "data/", Mode: 0o700, Owner: 1000}, {Name: "start", Mode: 0o755, Data: []byte(script)},
	}
	files = append(files, imagetest.HostFiles(t, append(paths, "/usr/bin/flock")...)...)
	config["Cmd"], config["User"] = []string{"sh", "/start"}, "web"
	if config["Env"] == nil {
		config["Env"] = []string{"PATH=/bin:/usr/bin"}
	}
	return imageArchive(t, name, labimage.New(config, busyboxLayer(t), files))
}

// witness begins the script of a task with a volume. It notes each start in the volume. The task holds a lock on the
// volume until its last process has ended, so a second writer notices it.
const witness = `exec 9>>/data/lock
flock -n 9 || echo "second writer" >>/data/journal
echo start >>/data/journal
`

// withImage starts containerd on nodes, and loads an image.
func (c cluster) withImage(archive string, nodes ...string) {
	c.t.Helper()
	c.startContainerd(nodes...)
	for _, n := range nodes {
		c.must(n, "image", "load", "-i", archive)
	}
	c.awaitContainerd(nodes...)
}

// withWorkers returns a cluster of the manager n1, and workers that have an image. n1 cannot run containers, so no
// service needs a constraint to avoid it.
func withWorkers(t *testing.T, workers int, archive string) cluster {
	t.Helper()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: workers}), t}
	c.withImage(archive, []string{"n2", "n3", "n4"}[:workers]...)
	return c
}

// volume is a volume that a witness has written to.
type volume struct {
	node, dir string
	starts    int
}

// volume returns the volume of a slot. The test fails if the slot has had two writers, or has started on other data.
func (c cluster) volume(name string) volume {
	c.t.Helper()
	var journals []string
	labtest.Eventually(c.t, "a task to write to volume "+name, func() error {
		journals, _ = filepath.Glob(filepath.Join(c.Dir(), "n*/data/volumes", name, "journal"))
		if journals == nil {
			return fs.ErrNotExist
		}
		return nil
	})
	if len(journals) > 1 {
		c.t.Fatalf("the slot of volume %s has started on %d volumes: %v", name, len(journals), journals)
	}
	text, err := os.ReadFile(journals[0])
	if err != nil || strings.Contains(string(text), "second writer") {
		c.t.Fatalf("volume %s: %v\n%s", name, err, text)
	}
	node, _, _ := strings.Cut(strings.TrimPrefix(journals[0], c.Dir()+"/"), "/")
	return volume{node, filepath.Dir(journals[0]), strings.Count(string(text), "start\n")}
}

// outage is a fault of a node.
type outage string

const (
	linkCut       outage = "cut"
	stall         outage = "stall"
	daemonKilled  outage = "daemon killed"
	daemonStopped outage = "daemon stopped"
	daemonHung    outage = "daemon hung"
	powerCut      outage = "power cut"
)

var outages = []outage{linkCut, stall, daemonKilled, daemonStopped, powerCut}

// suffer begins an outage of a node, and returns the function that ends it. A node that had containerd gets it again.
func (c cluster) suffer(node string, o outage) (end func()) {
	c.t.Helper()
	start := func() error { return c.Start(c.t.Context(), node) }
	var err error
	var undo func() error
	switch o {
	case linkCut:
		err, undo = c.Cut(node), func() error { return c.Heal(node) }
	case stall:
		err, undo = c.Stall(node), func() error { return c.Resume(node) }
	case daemonKilled, daemonStopped:
		err, undo = c.Stop(node, o == daemonKilled), start
	case daemonHung:
		pid := c.pidOfDaemon(node)
		signal := func(name string) error {
			c.sh(node, fmt.Sprintf("kill -%s %d", name, pid))
			return nil
		}
		err, undo = signal("STOP"), func() error { return signal("CONT") }
	case powerCut:
		err, undo = c.Kill(node), start
		if _, none := os.Stat(filepath.Join(c.Dir(), node, "containerd.toml")); none == nil {
			undo = func() error { return errors.Join(start(), c.tryContainerd(node)) }
		}
	}
	c.succeeds(err)
	return func() {
		c.t.Helper()
		c.succeeds(undo())
	}
}

// awaitNode waits until n1 shows a node with one of the states.
func (c cluster) awaitNode(node string, states ...string) {
	c.t.Helper()
	labtest.Eventually(c.t, fmt.Sprint(node, " to be ", states), func() error {
		out, err := c.Swarmnet(c.t.Context(), "n1", "node", "inspect", node, "--format", "{{.Status.State}}")
		if state := strings.ToLower(strings.TrimSpace(out)); err == nil && !slices.Contains(states, state) {
			err = fmt.Errorf("it is %s", state)
		}
		return err
	})
}

// awaitRunning waits until a service has this number of tasks, all running, and no update in progress. It returns them.
func (c cluster) awaitRunning(service string, want int) (running []taskRow) {
	c.t.Helper()
	labtest.Eventually(c.t, fmt.Sprint(service, " to have ", want, " tasks"), func() error {
		update, err := c.Swarmnet(c.t.Context(), "n1", "service", "inspect", service, "--format", "{{.Update.State}}")
		if err != nil || strings.Contains(update, "updating") {
			return fmt.Errorf("its update: %s, %v", update, err)
		}
		out, err := c.Swarmnet(c.t.Context(), "n1", "service", "ps", service, "--no-trunc", "--format", "json")
		running = slices.DeleteFunc(lines[taskRow](c.t, out), func(r taskRow) bool {
			return r.DesiredState != "Running" && !strings.HasPrefix(r.CurrentState, "Running")
		})
		if len(running) != want || slices.ContainsFunc(running, func(r taskRow) bool { return !r.running() }) {
			return fmt.Errorf("%v\n%s", err, out)
		}
		return err
	})
	return running
}

// drainFor drains a node, calls meanwhile when it is empty, and makes it active again.
func (c cluster) drainFor(node string, meanwhile func()) {
	c.t.Helper()
	c.must("n1", "node", "update", "--availability", "drain", "--wait", node)
	meanwhile()
	c.must("n1", "node", "update", "--availability", "active", node)
}

// backUp returns the path of a new backup of the cluster.
func (c cluster) backUp() string {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "backup")
	c.must("n1", "cluster", "backup", file)
	return file
}
