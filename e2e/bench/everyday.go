package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	labs "github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

const (
	// laterEngines has Docker, containerd, runc and crun of Debian 14. .ci/provide unpacks them.
	laterEngines = ".cache/later-engines"
	sleepImage   = "localhost:5000/sleep:1"
	// createService begins the command for a service. That has no virtual IP, so that Swarm needs no IPVS.
	createService = "service create -d --no-resolve-image --network app --endpoint-mode dnsrr --stop-signal KILL "
)

const everydayMethod = `Each side is a cluster of one node, with the same containerd and runc.
Services are on an overlay with dnsrr. No figure includes a virtual IP or the routing mesh, for which Swarm needs IPVS.`

// startDockerd keeps its files in the current directory. $cgroup may name the parent of the containers' cgroups, and
// $flags may have additional flags.
const startDockerd = `echo '{}' >docker.json
	[ ! -d /etc/docker ] || mount -t tmpfs none /etc/docker
	DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1 setsid dockerd --config-file docker.json --data-root "$PWD/docker" \
		${cgroup:+--cgroup-parent "$cgroup"} $flags \
		--containerd /run/containerd/containerd.sock --dns 192.0.2.254 >docker.log 2>&1 </dev/null &
	until docker -H unix:///run/docker.sock version >/dev/null 2>&1; do kill -0 $!; sleep 0.2; done`

// everydayPart is a comparison that leaves no service behind. Its errors are in the scripts of the rivals.
type everydayPart struct {
	name, method string
	compare      func(rivals) []row
}

var everydayParts = []everydayPart{
	{"containers", containersMethod, compareContainers},
	{"cpu", cpuMethod, compareCPU},
	{"starts", startsMethod, compareStarts},
	{"pull", pullMethod, comparePulls},
	{"nginx", nginxMethod, compareNginx},
	{"full", fullMethod, compareFullHosts},
}

// everyday compares swarmnet with Docker Swarm. The docker CLI drives both in turns. SWARMNET_EVERYDAY selects a part.
func everyday(ctx context.Context, _ *lab, out io.Writer) error {
	parts := everydayParts
	if name := os.Getenv("SWARMNET_EVERYDAY"); name != "" {
		i := slices.IndexFunc(parts, func(p everydayPart) bool { return p.name == name })
		if i < 0 {
			return fmt.Errorf("SWARMNET_EVERYDAY names %q, which is no part of e2e/bench/everyday.go", name)
		}
		parts = parts[i : i+1]
	}
	if err := canCompareWithSwarm("docker-registry", "openssl", nginxProgram, wrkProgram); err != nil {
		fmt.Fprintln(out, "left out:", err, "(`make bench` installs all that it needs)")
		return nil
	}
	l, err := labs.Up(ctx, labs.Config{
		Name:   fmt.Sprint("bench-everyday-", os.Getpid()),
		Binary: os.Getenv("SWARMNET_BIN"), Managers: 3, NoCluster: true, Bound: true,
	})
	if err != nil {
		return err
	}
	defer l.Down()
	s := &scripts{Lab: l, ctx: ctx}
	r := startRivals(s)
	fmt.Fprintf(out, "%s\n%s\n", s.text("n2", "dockerd --version; containerd --version; uname -sr"), everydayMethod)
	for _, part := range parts {
		rows := part.compare(r)
		if s.err != nil {
			return s.err
		}
		fmt.Fprintf(out, "\n%s\n\n", part.method)
		table(out, rows...)
	}
	return nil
}

// canCompareWithSwarm returns the reason why this machine cannot run Swarm and some additional programs, or nil.
func canCompareWithSwarm(programs ...string) error {
	engines := []string{laterEngines + "/usr/sbin/dockerd", laterEngines + "/usr/bin/crun", "docker"}
	for _, program := range append(engines, programs...) {
		if _, err := exec.LookPath(program); err != nil {
			return err
		}
	}
	if _, err := labimage.Busybox(); err != nil {
		return err
	}
	return labs.CanRunContainerd()
}

// rivals has swarmnet and Swarm, in this order. They share their scripts, and so their first error.
type rivals [2]*orchestrator

func startRivals(s *scripts) rivals {
	r := rivals{
		{scripts: s, node: "n1", socket: "/run/swarmnet/docker.sock", daemon: "^[^ ]*swarmnet daemon"},
		{scripts: s, node: "n2", socket: "/run/docker.sock", daemon: "^dockerd"},
	}
	for _, o := range r {
		o.startEngines()
	}
	s.fail(s.Start(s.ctx, "n1", "--dns", "192.0.2.254"))
	s.text("n2", startDockerd)
	r.load(sleepImage)
	for _, o := range r {
		o.initCluster()
	}
	return r
}

// startEngines gives the node the later engines, and starts containerd.
func (o *orchestrator) startEngines() {
	engines, err := filepath.Abs(laterEngines)
	o.fail(err)
	o.text(o.node, fmt.Sprintf("mount -t overlay -o 'lowerdir=%s/usr:/usr' none /usr", engines))
	// crun may refuse a host with both versions of cgroups.
	o.text(o.node, "[ ! -e /sys/fs/cgroup/unified/cgroup.procs ] || umount -l /sys/fs/cgroup/unified")
	o.fail(o.StartContainerd(o.ctx, o.node))
}

func (o *orchestrator) initCluster() {
	o.docker(fmt.Sprint("swarm init --advertise-addr ", o.Addr(o.node)))
	o.docker("network create -d overlay app")
}

// load gives both sides an image with busybox and some layers.
func (r rivals) load(name string, layers ...[]labimage.File) {
	busybox, err := labimage.Busybox()
	r[0].fail(err)
	archive := labimage.New(map[string]any{}, append(layers, busybox)...).Archive(name)
	r[0].fail(os.WriteFile(filepath.Join(r[0].Dir(), "image.tar"), archive, 0o644))
	for _, o := range r {
		o.docker("load -i image.tar")
	}
}

// inTurns calls measure for both sides in each round. They take turns to be first.
func (r rivals) inTurns(rounds int, measure func(side int)) {
	for round := 0; round < rounds && r[0].err == nil; round++ {
		measure(round % 2)
		measure(1 - round%2)
	}
}

// against returns the rows of a figure: swarmnet's, Swarm's, and their ratio.
func against(name, unit string, ours, swarm sample) []row {
	return []row{{name, unit, ours}, {"  Swarm", unit, swarm}, {"  against Swarm", "×", ratios(ours, swarm)}}
}

// orchestrator is a node of swarmnet or Docker Swarm.
type orchestrator struct {
	*scripts
	node, socket string
	daemon       string // a pattern for its command line
}

// docker returns the output of a docker command, which may be the beginning of a pipeline.
func (o *orchestrator) docker(args string) string {
	return o.text(o.node, "docker --config config -H unix://"+o.socket+" "+args)
}

// startService creates a service, and returns the id of its container when that runs.
func (o *orchestrator) startService(name, imageAndCommand string) (container string) {
	o.docker(createService + "--name " + name + " " + imageAndCommand)
	o.awaitThat("service "+name+" runs", func() bool {
		container = o.docker("ps -q -f status=running -f label=com.docker.swarm.service.name=" + name)
		return container != ""
	})
	return container
}

// removeServices returns when the node has no container.
func (o *orchestrator) removeServices(names ...string) {
	o.docker("service rm " + strings.Join(names, " "))
	o.awaitThat("the containers are gone", func() bool { return o.docker("ps -q") == "" })
}

func (o *orchestrator) awaitThat(what string, holds func() bool) {
	o.fail(until(o.ctx, time.Minute, o.node+": "+what, func() (bool, error) { return holds(), o.err }))
}
