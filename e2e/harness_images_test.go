package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
)

const (
	sharedShims = "pgrep -f '^swarmnet shim containers'"
	quietWhoami = " --dns 192.0.2.254 " + inWhoami
	// echoing logs "heard" for each SIGUSR2.
	echoing = quietWhoami + ` sh -c 'trap "echo heard" USR2; trap "exit 7" TERM
		echo up; while :; do sleep 1d & wait; done'`
)

func upWithWhoami(t *testing.T) page {
	t.Helper()
	needContainers(t)
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}}
	p.withWhoami("n1")
	return p
}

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

// withImage starts containerd on nodes, and loads an image.
func (c cluster) withImage(archive string, nodes ...string) {
	c.t.Helper()
	c.startContainerd(nodes...)
	for _, n := range nodes {
		c.must(n, "image", "load", "-i", archive)
	}
	c.awaitContainerd(nodes...)
}

const (
	inWhoami = "--image " + whoamiImage
	appImage = "localhost/app:1"
	inApp    = "--image " + appImage
)

// appOf returns an image with all settings that a container takes from its image.
func appOf(t *testing.T, version string) labimage.Image {
	return labimage.New(map[string]any{
		"Entrypoint": []string{"echo", "entry"}, "Cmd": []string{"cmd"},
		"Env":  []string{"PATH=/bin", "A=image", "B=image"},
		"User": "web", "WorkingDir": "/data", "StopSignal": "SIGUSR1",
		"ExposedPorts": map[string]any{"81/tcp": struct{}{}},
	}, busyboxLayer(t), []labimage.File{
		{Name: "data/", Mode: 0o700, Owner: 1000}, {Name: "data/version", Mode: 0o644, Data: []byte(version + "\n")},
	})
}

func (c cluster) startContainerd(nodes ...string) {
	c.t.Helper()
	for _, n := range nodes {
		if err := c.tryContainerd(n); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c cluster) tryContainerd(node string) error {
	if ociRuntime == "crun" {
		if _, err := c.Run(c.t.Context(), node, "sh", "-c", oneCgroupVersion); err != nil {
			return err
		}
	}
	return c.StartContainerd(c.t.Context(), node)
}

func (c cluster) awaitContainerd(nodes ...string) {
	c.t.Helper()
	if err := c.WaitContainerd(c.t.Context(), nodes...); err != nil {
		c.t.Fatal(err)
	}
}

// withWhoami starts containerd on nodes, and loads whoamiImage.
func (c cluster) withWhoami(nodes ...string) {
	c.t.Helper()
	c.startContainerd(nodes...)
	archive := whoamiArchive(c.t)
	for _, n := range nodes {
		c.must(n, "image", "load", "-i", archive)
	}
}

// awaitContainers waits until a node's containerd has this number of containers, and files and processes for as many.
func (c cluster) awaitContainers(node string, n int) {
	c.t.Helper()
	labtest.Eventually(c.t, fmt.Sprint(n, " containers on ", node), func() error {
		out := c.sh(node, `export CONTAINERD_NAMESPACE=swarmnet; ctr c ls -q | wc -l; ctr t ls -q | wc -l
			ctr leases rm --sync $(ctr leases create) >/dev/null # collects garbage, which a busy containerd puts off
			(ctr snapshots ls || ctr snapshots --snapshotter native ls) 2>/dev/null | grep Active | wc -l`)
		if got := strings.Join(strings.Fields(out), " "); got != fmt.Sprint(n, n, n) {
			return fmt.Errorf("containers, processes, snapshots: %s", got)
		}
		return nil
	})
}

func setOf(keys ...string) map[string]any {
	set := map[string]any{}
	for _, key := range keys {
		set[key] = struct{}{}
	}
	return set
}

const (
	witnessImage  = "localhost/witness:1"
	inWitness     = " --pull never --dns 127.0.0.9 --image " + witnessImage
	createWitness = "swarmnet service create --restart-delay 0s --update-monitor 1ms" + inWitness
)
