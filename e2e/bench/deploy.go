package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	labs "github.com/swarmnet/swarmnet/internal/lab"
)

const (
	defaultDeploys = 5
	restWindow     = time.Minute
	// afterDeploy includes the work that nodes defer, such as verifying their caches.
	afterDeploy = 36 * time.Second
)

const deployMethod = `Two clusters, of this version and of SWARMNET_OLD, do the same at the same time.
They have 12 tasks at rest.
A deploy creates three published services of six tasks, replaces the tasks two at a time, and removes the services.
Its figures include the next 36 s, and exclude the use at rest. Memory is resident, without mapped files.
Traffic is counted in both directions, with Ethernet headers. Each figure is the mean of the measured nodes' daemons.`

const (
	standingScript = `swarmnet network create -d overlay app
	for i in 1 2 3; do
		swarmnet service create -q --name standing$i --replicas 4 --network app -p 810$i:80 -- swarmnet whoami
	done`
	rolloutScript = `for i in 1 2 3; do
		swarmnet service create -q --name web$i --replicas 6 --update-parallelism 2 \
			--network app -p 820$i:80 -- swarmnet whoami
	done
	for i in 1 2 3; do swarmnet service update -q --force web$i; done
	swarmnet service rm web1 web2 web3`
)

// deploySetup is a kind of cluster with three managers.
type deploySetup struct {
	name     string
	homes    []labs.Home
	measured []string
}

var deploySetups = []deploySetup{
	{name: "three managers", measured: []string{"n1", "n2", "n3"}},
	{name: "a worker behind a home router", homes: []labs.Home{{Nodes: []string{"n4"}}}, measured: []string{"n4"}},
}

// deployCosts compares what nodes use at rest and in a deploy with the last release. SWARMNET_DEPLOYS sets the number
// of deploys.
func deployCosts(ctx context.Context, _ *lab, out io.Writer) error {
	deploys, err := positiveSetting("SWARMNET_DEPLOYS", defaultDeploys)
	if err != nil {
		return err
	}
	if os.Getenv("SWARMNET_OLD") == "" {
		fmt.Fprintln(out, "left out: SWARMNET_OLD must name another version (`make bench` builds one)")
		return nil
	}
	fmt.Fprintln(out, deployMethod)
	for _, setup := range deploySetups {
		rows, err := setup.compare(ctx, deploys)
		if err != nil {
			return fmt.Errorf("%s: %w", setup.name, err)
		}
		fmt.Fprintf(out, "\n%s, at a load average of %s:\n\n", setup.name, loadAverage())
		table(out, rows...)
	}
	return nil
}

func (setup deploySetup) compare(ctx context.Context, deploys int) ([]row, error) {
	var sides deploySides
	for i, program := range []string{"SWARMNET_BIN", "SWARMNET_OLD"} {
		l, err := labs.Up(ctx, labs.Config{
			Name:   fmt.Sprint("bench-deploy", i, "-", os.Getpid()),
			Binary: os.Getenv(program), Homes: setup.homes, Bound: true,
		})
		if err != nil {
			return nil, err
		}
		defer l.Down()
		sides[i] = newDeploySide(&scripts{Lab: l, ctx: ctx}, setup.measured)
	}
	if _, err := sides.measure(standingScript, afterDeploy); err != nil {
		return nil, err
	}
	rest, err := sides.measure(":", restWindow)
	if err != nil {
		return nil, err
	}
	var cpu, traffic, memory [2]sample
	for range deploys {
		used, err := sides.measure(rolloutScript, afterDeploy)
		if err != nil {
			return nil, err
		}
		for i, u := range used {
			restShare := u.seconds / rest[i].seconds
			cpu[i] = append(cpu[i], 1000*(u.cpu-restShare*rest[i].cpu))
			traffic[i] = append(traffic[i], (u.bytes-restShare*rest[i].bytes)/1000)
			memory[i] = append(memory[i], u.memoryMiB)
		}
	}
	var restCPU, restTraffic, restMemory [2]sample
	for i, u := range rest {
		restCPU[i] = sample{100 * u.cpu / u.seconds}
		restTraffic[i] = sample{u.bytes / u.seconds / 1000}
		restMemory[i] = sample{u.memoryMiB}
	}
	return slices.Concat(
		againstRelease("at rest: CPU, of a core", "%", restCPU),
		againstRelease("at rest: traffic", "kB/s", restTraffic),
		againstRelease("at rest: memory", "MiB", restMemory),
		againstRelease("a deploy: CPU", "ms", cpu),
		againstRelease("a deploy: traffic", "kB", traffic),
		againstRelease("after a deploy: memory", "MiB", memory)), nil
}

func againstRelease(name, unit string, sides [2]sample) []row {
	ours, release := sides[0], sides[1]
	return []row{
		{name, unit, ours}, {"  the release", unit, release}, {"  against the release", "×", ratios(ours, release)},
	}
}

// deploySides has this version and the release, in this order.
type deploySides [2]*deploySide

// nodeUse is the use of an average node in some seconds, and its memory at their end.
type nodeUse struct{ seconds, cpu, bytes, memoryMiB float64 }

// measure runs a script on both sides at once, so that they meet the same load, and then waits.
func (sides deploySides) measure(script string, wait time.Duration) (used [2]nodeUse, err error) {
	began := time.Now()
	var before [2]nodeUse
	var group errgroup.Group
	for i, s := range sides {
		before[i] = s.totalUse()
		group.Go(func() error {
			s.text("n1", script)
			return s.err
		})
	}
	if err := group.Wait(); err != nil {
		return used, err
	}
	sides[0].pause(wait)
	for i, s := range sides {
		after := s.totalUse()
		if s.err != nil {
			return used, s.err
		}
		used[i] = nodeUse{
			seconds:   time.Since(began).Seconds(),
			cpu:       after.cpu - before[i].cpu,
			bytes:     after.bytes - before[i].bytes,
			memoryMiB: after.memoryMiB,
		}
	}
	return used, nil
}

// deploySide is the cluster of one version.
type deploySide struct {
	*scripts
	daemonPIDs map[string]int // of the measured nodes
}

func newDeploySide(s *scripts, measured []string) *deploySide {
	side := &deploySide{scripts: s, daemonPIDs: map[string]int{}}
	for _, node := range measured {
		side.daemonPIDs[node] = (&orchestrator{scripts: s, node: node}).pidOf("^[^ ]*swarmnet[^ ]* daemon")
	}
	return side
}

// totalUse returns the use of an average node since its start.
func (s *deploySide) totalUse() (u nodeUse) {
	nodes := float64(len(s.daemonPIDs))
	for node, pid := range s.daemonPIDs {
		bytes, err := trafficOf(node, s.procFile(pid, "net/dev"))
		s.fail(err)
		var anonymousKiB float64
		_, fromAnonymous, _ := strings.Cut(s.procFile(pid, "status"), "RssAnon:")
		_, err = fmt.Sscan(fromAnonymous, &anonymousKiB)
		s.fail(err)
		u.cpu += cpuSeconds(pid) / nodes
		u.bytes += bytes / nodes
		u.memoryMiB += anonymousKiB / 1024 / nodes
	}
	return u
}

func (s *deploySide) procFile(pid int, name string) string {
	text, err := os.ReadFile(fmt.Sprint("/proc/", pid, "/", name))
	s.fail(err)
	return string(text)
}
