package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// daemonArgs returns the arguments for every daemon of the lab.
// slowdown returns the factor for the timeouts of a lab. Many daemons saturate one machine, and would otherwise take
// each other for dead.
func (c Config) slowdown() time.Duration {
	const roomy, nodesPerStep = 20, 10
	if nodes := c.Managers + c.Workers; nodes > roomy {
		return time.Duration(nodes / nodesPerStep)
	}
	return 1
}

func (c Config) daemonArgs() (args []string) {
	if c.Balancer != "" {
		args = append(args, "--balancer", c.Balancer)
	}
	if factor := c.slowdown(); factor > 1 {
		args = append(args, "--gossip-probe-interval", (factor * time.Second / 2).String())
	}
	return append(args, c.DaemonArgs...)
}

func (c Config) initArgs() []string {
	args := []string{"cluster", "init"}
	if factor, spec := c.slowdown(), model.DefaultClusterSpec(); factor > 1 {
		args = append(args, "--dispatcher-heartbeat", (factor * spec.HeartbeatPeriod).String(),
			"--node-down-after", (factor * spec.DownAfter).String())
	}
	return append(args, c.InitArgs...)
}

// populate boots the nodes and forms the cluster.
func (l *Lab) populate(ctx context.Context, c Config) error {
	bin := filepath.Join(l.dir, "bin")
	if err := os.Mkdir(bin, 0o700); err != nil {
		return err
	}
	if err := os.Symlink(c.Binary, filepath.Join(bin, "swarmnet")); err != nil {
		return err
	}
	names := make([]string, c.Managers+c.Workers)
	for i := range names {
		names[i] = nodeName(i + 1)
	}
	c.Progress(fmt.Sprintf("booting %s and %s", strings.Join(names, ", "), Outside))
	for _, name := range append([]string{Outside}, names...) {
		if err := l.boot(ctx, name); err != nil {
			return err
		}
	}
	if err := l.spareARP(c, names); err != nil {
		return err
	}
	if err := l.slowLines(c, names[c.Managers:]); err != nil || c.NoCluster {
		return err
	}
	var g errgroup.Group
	for _, name := range names {
		g.Go(func() error { return l.startDaemon(ctx, name, c.daemonArgs()) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if err := l.favour(names[:c.Managers], len(names)); err != nil {
		return err
	}
	if c.Containerd {
		c.Progress("loading the image " + WhoamiImage)
		if err := l.loadWhoami(ctx); err != nil {
			return err
		}
	}
	if err := l.form(ctx, c, names); err != nil {
		return err
	}
	if err := l.spareFloods(c, names); err != nil || !c.Containerd {
		return err
	}
	return l.WaitContainerd(ctx, names...)
}

const (
	// joinInTurn is the number of nodes that join one after the other, so that their addresses follow their names.
	joinInTurn = 10
	// Later workers join in waves, so that each node applies many in one pass. pairsPerWave limits the product of a
	// wave and the nodes before it. More would saturate two cores for so long that sessions time out.
	pairsPerWave = 600
	// leastWave bounds the number of waves, each of which costs every node some passes.
	leastWave = 10
)

// form creates a cluster of the nodes with the commands that a user would type, and waits until it has formed.
func (l *Lab) form(ctx context.Context, c Config, names []string) error {
	c.Progress("n1: swarmnet cluster init")
	if _, err := l.Swarmnet(ctx, names[0], c.initArgs()...); err != nil {
		return err
	}
	if len(c.Homes) > 0 {
		c.Progress("n1: swarmnet cluster update --encrypt-all")
		if _, err := l.Swarmnet(ctx, names[0], "cluster", "update", "--encrypt-all"); err != nil {
			return err
		}
	}
	inTurn := min(len(names), max(c.Managers, joinInTurn))
	for i, name := range names[1:inTurn] {
		if err := l.join(ctx, name, i+1 < c.Managers, c.Progress); err != nil {
			return err
		}
	}
	if err := l.joinTogether(ctx, names[inTurn:], c.Progress); err != nil {
		return err
	}
	c.Progress("waiting until every node is ready")
	return l.WaitFormed(ctx, len(names), c.Managers, c.BootTimeout)
}

// joinTogether joins workers to the cluster, several at a time.
func (l *Lab) joinTogether(ctx context.Context, names []string, progress func(string)) error {
	if len(names) == 0 {
		return nil
	}
	token, inviter, err := l.onAny(ctx, "", "cluster", "join-token", "-q", "worker")
	if err != nil {
		return err
	}
	for joined := joinInTurn; len(names) > 0; {
		wave := names[:min(len(names), joined, max(pairsPerWave/joined, leastWave))]
		var g errgroup.Group
		for _, name := range wave {
			progress(name + ": swarmnet cluster join (worker)")
			g.Go(func() error { return l.joinWith(ctx, name, token, inviter) })
		}
		if err := g.Wait(); err != nil {
			return err
		}
		names = names[len(wave):]
		joined += len(wave)
		awaitCalm(ctx, runtime.NumCPU()+joined/4)
	}
	return nil
}

// awaitCalm waits until at most so many threads of the machine want a CPU for a while. While all nodes apply a wave
// of joins, the managers get only their share of the CPUs, and further requests would time out.
func awaitCalm(ctx context.Context, threads int) {
	const period = 100 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, time.Duration(threads)*2*time.Second)
	defer cancel()
	for calm := 0; calm < min(threads, 20) && wake.Sleep(ctx, period); calm++ {
		text, _ := os.ReadFile("/proc/loadavg") // without it, the machine counts as calm
		var load float64
		var runnable int
		_, _ = fmt.Sscanf(string(text), "%f %f %f %d/", &load, &load, &load, &runnable)
		if runnable > threads {
			calm = 0
		}
	}
}

// join joins a node to the cluster.
func (l *Lab) join(ctx context.Context, name string, manager bool, progress func(string)) error {
	role := "worker"
	if manager {
		role = "manager"
	}
	token, inviter, err := l.onAny(ctx, name, "cluster", "join-token", "-q", role)
	if err != nil {
		return err
	}
	progress(fmt.Sprintf("%s: swarmnet cluster join (%s)", name, role))
	return l.joinWith(ctx, name, token, inviter)
}

// joinWith runs `cluster join` on a node, with the address of the manager inviter.
func (l *Lab) joinWith(ctx context.Context, name, token, inviter string) error {
	file := filepath.Join(l.dir, name, "join-token") // every user of the machine can read a command line
	if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
		return err
	}
	defer os.Remove(file)
	via := netip.AddrPortFrom(l.Addr(inviter), 4747).String()
	args := []string{"cluster", "join", "--token-file", file, via}
	if home, _ := l.HomeOf(name); home != "" {
		args = append(args, "--outbound-only")
	}
	_, err := l.Swarmnet(ctx, name, args...)
	return err
}

var errNoDaemon = errors.New("no node of the lab runs a daemon")

// onAny runs a swarmnet command on the nodes in turn, until it succeeds. It returns the output and that node.
func (l *Lab) onAny(ctx context.Context, except string, args ...string) (out, node string, err error) {
	nodes, err := l.Nodes()
	if err != nil {
		return "", "", err
	}
	err = errNoDaemon
	for _, n := range nodes {
		if n.Name == except || n.Daemon.PID == 0 || n.Cut {
			continue
		}
		if out, err = l.Swarmnet(ctx, n.Name, args...); err == nil {
			return out, n.Name, nil
		}
	}
	return "", "", err
}

// member is a node in the output of `node ls --format json`.
type member struct {
	Hostname      string
	Status        string
	ManagerStatus string
}

// WaitFormed waits until the given numbers of nodes are ready and of managers can vote.
func (l *Lab) WaitFormed(ctx context.Context, nodes, managers int, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	last := "no answer"
	for {
		out, _, err := l.onAny(ctx, "", "node", "ls", "--format", "json")
		if err != nil {
			last = err.Error()
		} else {
			ready, voters := count(out)
			if ready >= nodes && voters >= managers {
				return nil
			}
			last = fmt.Sprintf("%d of %d nodes ready, %d of %d managers", ready, nodes, voters, managers)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("the cluster did not form within %v: %s; the daemons' logs are %s", timeout, last, daemonLogPath(l.dir, "n*"))
		}
	}
}

func count(lines string) (ready, voters int) {
	for line := range strings.Lines(lines) {
		var m member
		if json.Unmarshal([]byte(line), &m) != nil {
			continue
		}
		if m.Status == "Ready" {
			ready++
		}
		if m.ManagerStatus == "Leader" || m.ManagerStatus == "Reachable" {
			voters++
		}
	}
	return ready, voters
}

// Add boots another node and joins it to the cluster. It returns the node's name.
func (l *Lab) Add(ctx context.Context, manager bool) (string, error) {
	nodes, err := l.Nodes()
	if err != nil {
		return "", err
	}
	highest := 0
	for _, n := range nodes {
		if i, err := strconv.Atoi(strings.TrimPrefix(n.Name, "n")); err == nil {
			highest = max(highest, i)
		}
	}
	if highest >= maxNodes {
		return "", fmt.Errorf("the lab's underlay is full: %d nodes are the most", maxNodes)
	}
	name := nodeName(highest + 1)
	if err := l.boot(ctx, name); err != nil {
		return "", err
	}
	if err := l.startDaemon(ctx, name, l.rec.DaemonArgs); err != nil {
		return "", err
	}
	return name, l.join(ctx, name, manager, func(string) {})
}
