package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	labs "github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
)

const (
	witnessImage    = "localhost:5000/witness:1"
	witnessSubnet   = "10.77.0.0/22"
	clusterManagers = 3
	// setupTimeout bounds each step that is not measured.
	setupTimeout = 2 * time.Minute
)

// side is one of the compared programs.
type side struct {
	name    string
	program string // the swarmnet that makes the lab
	isSwarm bool   // the nodes run dockerd instead of that program
}

// cluster is a lab of one side, with a client on each node. Its own methods run on the first manager.
type cluster struct {
	*orchestrator
	side    side
	nodes   []string
	service string // the one that is measured
	created int    // the number of services so far
}

// buildWitnessImage returns the archive of witnessImage.
func buildWitnessImage(ctx context.Context) ([]byte, error) {
	dir, err := os.MkdirTemp("", "witness")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	build := exec.CommandContext(ctx, "go", "build", "-ldflags=-s", "-o", dir, "./e2e/bench/witness")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if _, err := output(build); err != nil {
		return nil, err
	}
	program, err := os.ReadFile(filepath.Join(dir, "witness"))
	if err != nil {
		return nil, err
	}
	// Like most real images, this one exposes its port. swarmnet then waits for the listener, and Swarm does not.
	config := map[string]any{"ExposedPorts": map[string]any{"80/tcp": struct{}{}}, "Env": []string{"GOMAXPROCS=1"}}
	return labimage.New(config, []labimage.File{{Name: "witness", Mode: 0o755, Data: program}}).Archive(witnessImage), nil
}

// formCluster starts a lab, and forms its cluster with the docker CLI.
func formCluster(ctx context.Context, s side, nodes int, image []byte) (*cluster, error) {
	l, err := labs.Up(ctx, labs.Config{
		Name:   fmt.Sprint("bench-", strings.ToLower(strings.TrimPrefix(s.name, "the ")), "-", os.Getpid()),
		Binary: s.program, Managers: clusterManagers, Workers: nodes - clusterManagers, NoCluster: true, Bound: true,
	})
	if err != nil {
		return nil, err
	}
	socket := "/run/swarmnet/docker.sock"
	if s.isSwarm {
		socket = "/run/docker.sock"
	}
	c := &cluster{side: s, orchestrator: &orchestrator{scripts: &scripts{Lab: l, ctx: ctx}, node: "n1", socket: socket}}
	for i := range nodes {
		c.nodes = append(c.nodes, fmt.Sprint("n", i+1))
	}
	c.fail(os.WriteFile(filepath.Join(l.Dir(), "image.tar"), image, 0o644))
	c.fail(os.Mkdir(c.logDir(), 0o755))
	c.stopWatching()
	c.onEach(c.nodes, c.startDaemons)
	c.joinNodes()
	c.retry("network create -d overlay --attachable --subnet " + witnessSubnet + " app")
	c.onEach(c.nodes, c.startClient)
	if c.err != nil {
		c.down()
		return nil, c.err
	}
	return c, nil
}

func (c *cluster) down() {
	if err := c.Down(); err != nil {
		fmt.Fprintln(os.Stderr, "bench: lab down:", err)
	}
	if err := cgroup.Everywhere(c.dockerCgroup()).Remove(); err != nil {
		fmt.Fprintln(os.Stderr, "bench: removing Docker's cgroups:", err)
	}
}

func (c *cluster) dockerCgroup() string { return "/" + c.Name }

func (c *cluster) logDir() string { return filepath.Join(c.Dir(), "events") }

func (c *cluster) workers() []string { return c.nodes[clusterManagers:] }

func (c *cluster) nodesExcept(node string) []string {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n string) bool { return n == node })
}

// onEach calls do for several nodes at the same time.
func (c *cluster) onEach(nodes []string, do func(*orchestrator)) {
	var group errgroup.Group
	group.SetLimit(smallClusterNodes) // more would run into timeouts on a small machine
	for _, node := range nodes {
		own := *c.scripts // its error must not be shared between goroutines
		group.Go(func() error {
			do(&orchestrator{scripts: &own, node: node, socket: c.socket})
			return own.err
		})
	}
	c.fail(group.Wait())
}

func (c *cluster) startDaemons(o *orchestrator) {
	o.startEngines()
	if c.side.isSwarm {
		prepare := fmt.Sprintf("mkdir -p docker-%s; cd docker-%[1]s; cgroup=%s; ", o.node, c.dockerCgroup())
		o.text(o.node, prepare+startDockerd)
	} else {
		o.fail(o.Start(o.ctx, o.node, "--dns", "192.0.2.254"))
	}
	o.retry("load -i image.tar")
}

func (c *cluster) joinNodes() {
	c.retry(fmt.Sprint("swarm init --advertise-addr ", c.Addr(c.node)))
	joinAs := func(role string) func(*orchestrator) {
		tokenAndAddress := c.docker("swarm join-token " + role + " | grep -o -- '--token .*'")
		return func(o *orchestrator) {
			o.retry(fmt.Sprint("swarm join --advertise-addr ", o.Addr(o.node), " ", tokenAndAddress))
		}
	}
	for _, manager := range c.nodes[1:clusterManagers] { // Raft adds one member at a time
		c.onEach([]string{manager}, joinAs("manager"))
	}
	c.onEach(c.workers(), joinAs("worker"))
	c.awaitReady(len(c.nodes))
}

func (c *cluster) startClient(o *orchestrator) {
	name := "client-" + o.node
	remove := "rm -f " + name + " >/dev/null 2>&1 || :" // a power cut or a failed attempt leaves one behind
	run := fmt.Sprintf("run -d --pull never --name %s --network app -e NODE=%s -v %s:/events %s /witness client /events",
		name, o.node, c.logDir(), witnessImage)
	o.retry(remove, run)
}

// reboot starts a node after a power cut.
func (c *cluster) reboot(node string) {
	// The lab starts swarmnet with the node, but the engines must come first.
	c.fail(c.Start(c.ctx, node, "--dns", "192.0.2.254"))
	c.fail(c.Stop(node, false))
	c.onEach([]string{node}, c.startDaemons)
	c.awaitReady(len(c.nodes))
	c.onEach([]string{node}, c.startClient)
}

// awaitReady returns when the managers call exactly that many nodes ready.
func (c *cluster) awaitReady(nodes int) {
	c.retry(fmt.Sprintf("node ls --format '{{.Status}}' | grep -c Ready | grep -x %d", nodes))
}

// retry repeats some docker commands until all succeed.
func (o *orchestrator) retry(commands ...string) {
	for deadline := time.Now().Add(setupTimeout); o.err == nil; {
		for _, args := range commands {
			o.docker(args)
		}
		if o.err == nil || time.Now().After(deadline) {
			return
		}
		o.err = sleep(o.ctx, time.Second)
	}
}
