package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// A promise is a command, and a check that must pass once the command has succeeded. All are scripts for n1, in which
// $N is a new name. The image $IMAGE is in the registry and in $ARCHIVE, and has only layers that n1 knows.
type promise struct {
	name, before, command, check string
	// again completes a command that was interrupted. By default, the command is repeated unless the check passes.
	again string
}

const (
	runAlways   = "swarmnet run -d --restart always --name $N localhost/base:1"
	imageIsFull = "swarmnet image save $IMAGE >/dev/null"
	smallVolume = "echo $N >$N.txt; tar c $N.txt | swarmnet volume import $N"
)

var promises = []promise{
	{name: "run", command: runAlways, check: "swarmnet exec $N cat /etc/passwd",
		again: "swarmnet start $N || " + runAlways},
	{name: "load", command: "swarmnet image load -i $ARCHIVE", check: imageIsFull},
	{name: "pull", command: "swarmnet image pull $IMAGE", check: imageIsFull},
	{name: "save", command: "swarmnet image save -o $N localhost/base:1", check: "tar tf $N index.json"},
	{name: "import", command: smallVolume, check: "swarmnet volume export $N | tar xO | grep $N"},
	{name: "export", before: smallVolume, command: "swarmnet volume export -o $N $N", check: "tar xOf $N | grep $N"},
	{name: "cert", command: "rm -rf $N; swarmnet cluster admin-cert -o $N",
		check: "grep -q END $N/cert.pem && grep -q END $N/key.pem && grep -q END $N/ca.pem"},
	{name: "backup", command: "swarmnet cluster backup --keep 1 $N/daily", check: "test -s $N/daily/*.backup"},
	{name: "upload", command: "echo $N >$N; swarmnet cp $N box:/", check: "swarmnet exec box grep $N /$N"},
	{name: "download", command: "swarmnet cp box:/etc/passwd $N", check: "grep root $N"},
	{name: "secret", command: "echo $N | swarmnet secret create $N -", check: "swarmnet secret inspect $N"},
	{name: "remove", before: "swarmnet network create $N", command: "swarmnet network rm $N",
		check: `all=$(swarmnet network ls) && test "${all#*$N}" = "$all"`},
	{name: "service", command: "swarmnet service create -d --name $N localhost/base:1",
		check: "swarmnet service ls | grep \"$N .*1/1\"",
		again: "swarmnet service inspect $N || swarmnet service create -d --name $N localhost/base:1"},
}

// TestContainersPowerCuts cuts the power of all managers after each command, and at a random moment of another.
func TestContainersPowerCuts(t *testing.T) {
	slowContainers(t)
	t.Parallel()
	for _, seed := range seeds.Take(t, 1) {
		for _, managers := range []int{1, 3} {
			t.Run(fmt.Sprintf("managers=%d,seed=%d", managers, seed), func(t *testing.T) {
				t.Parallel()
				w := newPowerCuts(t, lab.Config{Managers: managers})
				w.walk(rand.New(rand.NewPCG(seed, uint64(managers))), promises)
			})
		}
	}
}

// New containers and images get several rounds, because on ext4 the sync of another file often saves theirs.
func TestContainersPowerCutsOnEachSnapshotter(t *testing.T) {
	slowContainers(t)
	t.Parallel()
	runAndLoad := promises[:2]
	for _, name := range []string{"overlayfs", "native"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newPowerCuts(t, lab.Config{Managers: 1, DaemonArgs: []string{"--snapshotter", name}})
			w.walk(rand.New(rand.NewPCG(seeds.First(t), 0)), slices.Repeat(runAndLoad, 3))
		})
	}
}

// A random cut rarely falls between containerd's record and our sync, so this test leaves the damage by hand.
func TestContainersRecordsWithoutFiles(t *testing.T) {
	slowContainers(t)
	t.Parallel()
	w := newPowerCuts(t, lab.Config{Managers: 1})
	const newest = "cd containerd/*.overlayfs/snapshots; newest=$(ls | sort -n | tail -n 1)\n"
	for _, damage := range [][2]string{
		{"snapshot", `swarmnet stop -t 0 box
			rm -r "$(dirname containerd/*.overlayfs/snapshots/*/fs/.dockerenv | sed 's,/fs$,,')"
			swarmnet start box; swarmnet exec box cat /.dockerenv`},
		{"orphan", runAlways + "\n" + newest + "mkdir -p $((newest+1))/fs; swarmnet run --rm localhost/base:1 true"},
		{"blob", `swarmnet image pull $IMAGE; rm $(grep -l NAME=$N containerd/*.content/blobs/sha256/*)
			swarmnet run --rm $IMAGE true`},
	} {
		t.Run(damage[0], func(t *testing.T) { w.on(t).sh("n1", w.variables(damage[0])+damage[1]) })
	}
}

// containerd calls a container's state unknown if its shim does not answer within 2 s.
func TestContainersCopyWaitsForASlowShim(t *testing.T) {
	slowContainers(t)
	t.Parallel()
	w := newPowerCuts(t, lab.Config{Managers: 1})
	shims := w.sh("n1", "echo $(grep -ls ^containerd-shim /proc/[0-9]*/comm | cut -d/ -f3)")
	w.sh("n1", "kill -STOP "+shims)
	copying := w.start("n1", "cp", "/etc/hosts", "box:/copy")
	w.awaitScript(script{node: "n1", text: "grep 'get state for' " + w.Dir() + "/n1/containerd.log"})
	w.sh("n1", "kill -CONT "+shims)
	copying.finish(t)
	w.must("n1", "exec", "box", "sh", "-ec", "cat /copy; touch /tmp/new; echo >>/etc/passwd")
}

// powerCuts is a cluster with disks, in which n1 runs the container box.
type powerCuts struct {
	cluster
	owner    *testing.T // of the lab
	nodes    []string
	layer    []labimage.File
	registry registrytest.Registry
	// cuts counts the cuts, and losses those after which the unsynced control file was gone or empty.
	cuts, losses int
}

func newPowerCuts(t *testing.T, config lab.Config) *powerCuts {
	needContainers(t, "mkfs.ext4", "tar")
	if err := lab.CanHaveDisks(); err != nil {
		t.Skip(err)
	}
	config.Binary, config.Disks = binary, true
	layer, err := labimage.Busybox()
	w := &powerCuts{cluster: cluster{labtest.Up(t, config), t}, owner: t, layer: layer}
	w.succeeds(err)
	w.nodes = []string{"n1", "n2", "n3"}[:config.Managers]
	w.startServers()
	w.sh("n1", w.variables("box")+"swarmnet load -i $ARCHIVE; swarmnet tag $IMAGE localhost/base:1\n"+runAlways)
	w.sh("n1", "sync -f "+w.Disk("n1"))
	return w
}

// variables returns the beginning of the scripts of a promise.
func (w *powerCuts) variables(name string) string {
	image := localRegistry + "/app:" + name
	settings := map[string]any{"Env": []string{"PATH=/bin", "NAME=" + name}, "Cmd": []string{"sleep", "1d"}}
	archive := labimage.New(settings, w.layer).Archive(image)
	w.registry.Push(name, archive)
	file := filepath.Join(w.Dir(), name+".tar")
	w.succeeds(os.WriteFile(file, archive, 0o600))
	return fmt.Sprintf("cd %s; N=%s IMAGE=%s ARCHIVE=%s\n", w.Disk("n1"), name, image, file)
}

func (w *powerCuts) walk(random *rand.Rand, all []promise) {
	var checks []script
	for _, i := range random.Perm(len(all)) {
		p := all[i]
		w.t.Run(p.name, func(t *testing.T) {
			w.t = t
			defer func() { w.t = w.owner }()
			after, took := w.cutAfter(p)
			during := w.cutDuring(p, time.Duration(random.Float64()*float64(took)))
			checks = append(checks, after, during)
		})
	}
	for _, check := range checks { // later cuts have undone nothing
		w.awaitScript(check)
	}
	// Not every cut loses it, because unpacking a layer or ending a container syncs the whole disk.
	for spare := 3; w.losses == 0 && spare > 0; spare-- {
		w.writeControl()
		w.powerOff()
		w.powerOn()
	}
	w.t.Logf("%d of %d cuts lost the control file", w.losses, w.cuts)
	if w.losses == 0 {
		w.t.Error("no cut lost unsynced data, so this test shows nothing")
	}
}

func (w *powerCuts) cutAfter(p promise) (check script, took time.Duration) {
	variables := w.variables(fmt.Sprint(p.name, w.cuts, "-after"))
	w.sh("n1", variables+p.before)
	began := time.Now()
	w.sh("n1", variables+p.command)
	took = time.Since(began)
	w.writeControl()
	w.powerOff()
	w.powerOn()
	check = script{node: "n1", text: variables + p.check}
	w.awaitScript(check)
	return check, took
}

func (w *powerCuts) cutDuring(p promise, delay time.Duration) (check script) {
	variables := w.variables(fmt.Sprint(p.name, w.cuts, "-during"))
	w.sh("n1", variables+p.before)
	w.writeControl()
	command := w.startCommand("n1", "sh", "-ec", variables+p.command+"; echo acknowledged")
	time.Sleep(delay) // chooses the moment; the test must pass with any
	w.powerOff()
	<-command.done
	w.powerOn()
	acknowledged := strings.Contains(command.text(), "acknowledged")
	w.t.Logf("%s: cut after %v, acknowledged: %t", p.name, delay, acknowledged)
	check = script{node: "n1", text: variables + p.check}
	if !acknowledged {
		again := p.again
		if again == "" {
			again = fmt.Sprintf("{ %s; } || { %s; }", p.check, p.command)
		}
		w.awaitScript(script{node: "n1", text: variables + again})
	}
	w.awaitScript(check)
	return check
}

func (w *powerCuts) control() string { return fmt.Sprint(w.Disk("n1"), "/control", w.cuts) }

func (w *powerCuts) writeControl() { w.sh("n1", "echo unsynced >"+w.control()) }

func (w *powerCuts) powerOff() {
	for _, node := range w.nodes {
		w.succeeds(w.Kill(node))
	}
}

func (w *powerCuts) powerOn() {
	for _, node := range w.nodes {
		w.succeeds(w.Start(w.t.Context(), node))
	}
	if w.sh("n1", "test -s "+w.control()+" || echo lost") == "lost" {
		w.losses++
	}
	w.cuts++
	w.startServers()
	w.awaitManagers(len(w.nodes), len(w.nodes))
	w.mustSoon("n1", "restart", "-t", "0", "box") // its own restarts come later after each short run
}

// startServers starts the registry and containerd after a boot of n1.
func (w *powerCuts) startServers() {
	server := &http.Server{Handler: &w.registry}
	go server.Serve(w.listenOn("n1", localRegistry))
	w.owner.Cleanup(func() { server.Close() })
	w.startContainerd("n1")
}
