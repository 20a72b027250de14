package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	labs "github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
)

const (
	ownNode   = "n1"
	swarmNode = "n2"
	spareNode = "n3" // in no cluster: it is the distant client, joins and restores
)

// commandInterface is a client with the daemon that it talks to.
type commandInterface int

const (
	ownCLI commandInterface = iota
	dockerOnOwn
	dockerOnSwarm
)

func (i commandInterface) String() string {
	return [...]string{"swarmnet", "docker on swarmnet", "docker on Swarm"}[i]
}

func (i commandInterface) node() string {
	if i == dockerOnSwarm {
		return swarmNode
	}
	return ownNode
}

// socket returns the path of Docker's API on the node.
func (i commandInterface) socket() string {
	if i == dockerOnSwarm {
		return "/run/docker.sock"
	}
	return "/run/swarmnet/docker.sock"
}

// localMeter returns the start of a command line that measures a client of the local daemon.
func (i commandInterface) localMeter() string { return `"$bench" meter -docker ` + i.socket() }

// remoteMeter returns the start of a command line that measures a client on another host.
func (i commandInterface) remoteMeter() string {
	return [...]string{
		"SWARMNET_HOST=192.0.2.1:4747 SWARMNET_CERT_PATH=admin",
		"DOCKER_HOST=tcp://192.0.2.1:2376 DOCKER_CERT_PATH=admin DOCKER_TLS_VERIFY=1",
		"DOCKER_HOST=tcp://192.0.2.2:2375",
	}[i] + ` "$bench" meter`
}

// commandPrelude comes before each script of a row or part. These also have the variables of commandLab.script.
const commandPrelude = `export DOCKER_CONFIG=$PWD/config no_proxy='*' NO_PROXY='*'
await() {
	for _ in $(seq 600); do "$@" >awaited 2>&1 && return; sleep 0.5; done
	"$@" >&2
}
none() { found=$("$@") && [ -z "$found" ]; }
deploy() { $admin ` + deployDetached + ` -c $1.yml $1; }
tryRemove() {
	$admin stack rm $1 || :
	for kind in service network secret config; do
		none $admin $kind ls -q -f label=com.docker.stack.namespace=$1 || return
	done
}
remove() { await tryRemove $1; await none docker ps -q -f name=$1_; }
running() { [ $(docker ps -q -f status=running -f name=$1 | wc -l) = $2 ]; }
`

// commandLab has a cluster of swarmnet and one of Swarm, with the same objects.
type commandLab struct {
	*scripts
	size           int
	swarmnet, self string            // paths of the programs
	pidNamespaces  map[string]string // by node
}

// openCommandLab returns a filled lab. If keep is set, the lab outlives this program, and the next call finds it. Its
// daemons then restart, because SWARMNET_BIN may have changed.
func openCommandLab(ctx context.Context, size int, keep string) (*commandLab, error) {
	if os.Getenv("SWARMNET_BIN") == "" {
		return nil, errors.New("SWARMNET_BIN must name the swarmnet binary: run `make bench`")
	}
	program, err := filepath.Abs(os.Getenv("SWARMNET_BIN"))
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	l := &commandLab{scripts: &scripts{ctx: ctx}, size: size, swarmnet: program, self: self}
	name := fmt.Sprint("bench-commands-", os.Getpid())
	if keep != "" {
		name = fmt.Sprint(keep, "-", size)
		l.Lab, err = labs.Open(name)
		if err == nil {
			l.findNamespaces()
			l.restartOwnDaemons()
			return l, l.err
		}
		if !errors.Is(err, labs.ErrNoLab) {
			return nil, err
		}
	}
	l.Lab, err = labs.Up(ctx, labs.Config{Name: name, Binary: program, Managers: 3, NoCluster: true, Bound: keep == ""})
	if err != nil {
		return nil, err
	}
	l.findNamespaces()
	l.formClusters()
	l.fill()
	if l.err != nil {
		l.down()
		return nil, l.err
	}
	return l, nil
}

func (l *commandLab) down() {
	if err := errors.Join(l.Down(), cgroup.Everywhere("/"+l.Name).Remove()); err != nil {
		fmt.Fprintln(os.Stderr, "bench: lab down:", err)
	}
}

func (l *commandLab) formClusters() {
	var r rivals
	for i, side := range []commandInterface{dockerOnOwn, dockerOnSwarm} {
		r[i] = &orchestrator{scripts: l.scripts, node: side.node(), socket: side.socket()}
		r[i].startEngines()
		l.startDaemon(side)
	}
	r.load(sleepImage)
	for _, o := range r {
		o.docker(fmt.Sprint("swarm init --advertise-addr ", o.Addr(o.node)))
		o.docker("network create -d overlay --attachable app")
	}
	l.prepare(ownCLI, "$admin cluster admin-cert -o admin")
	l.startSwarmnet(spareNode)
}

func (l *commandLab) restartOwnDaemons() {
	l.stopDaemon(ownCLI)
	l.startDaemon(ownCLI)
	l.fail(l.Stop(spareNode, false))
	l.startSwarmnet(spareNode)
	l.awaitManager(ownCLI)
}

func (l *commandLab) startSwarmnet(node string, flags ...string) {
	if l.err == nil {
		l.err = l.StartVersion(l.ctx, node, l.swarmnet, append(flags, "--dns", "192.0.2.254")...)
	}
}

func (l *commandLab) startDaemon(side commandInterface) {
	if side.node() == ownNode {
		l.startSwarmnet(ownNode, "--docker-api-addr", ":2376")
		l.script(ownNode, side, "await docker version")
		return
	}
	const flags = "-H unix:///run/docker.sock -H tcp://192.0.2.2:2375 --tls=false --metrics-addr 127.0.0.1:9747"
	l.text(swarmNode, fmt.Sprintf("cgroup=/%s flags='%s'; %s", l.Name, flags, startDockerd))
}

func (l *commandLab) stopDaemon(side commandInterface) {
	if side.node() == ownNode {
		l.fail(l.Stop(ownNode, false))
		return
	}
	l.text(swarmNode, "pid=$(cat /run/docker.pid); kill $pid; while kill -0 $pid; do sleep 0.2; done")
}

func (l *commandLab) awaitManager(side commandInterface) {
	l.script(side.node(), side, "await $admin service inspect shop_s1")
}

// script returns the output of a script on a node. The script has these variables:
//
//	$cli    the client of the interface
//	$admin  the daemon's own client, for the work that is not measured
//	$lab    the name of the lab
//	$n      the size
//	$id     a number that no other script has
func (l *commandLab) script(node string, via commandInterface, text string) string {
	cli, admin := "docker", "docker"
	if via == ownCLI {
		cli = l.swarmnet
	}
	if via.node() == ownNode {
		admin = l.swarmnet
	}
	variables := fmt.Sprintf("export DOCKER_HOST=unix://%s; bench='%s' lab=%s cli='%s' admin='%s' n=%d id=%d\n",
		via.socket(), l.self, l.Name, cli, admin, l.size, time.Now().UnixMicro())
	if l.err != nil {
		return ""
	}
	r, err := l.Run(l.ctx, node, "sh", "-ec", "cd "+l.Dir()+"\n"+variables+commandPrelude+text)
	l.fail(err)
	if r.Code != 0 {
		l.fail(fmt.Errorf("%s: %s: status %d: %s", via, text, r.Code, lastLine(r.Stderr)))
	}
	return r.Stdout
}

// prepare runs a script that is not measured on the daemon's node, and waits for its aftermath.
func (l *commandLab) prepare(via commandInterface, text string) {
	if text != "" {
		l.script(via.node(), via, text)
		l.awaitCalm(via)
	}
}

// meter runs a row's command with the helper meterCommand, and checks its result.
func (l *commandLab) meter(node string, via commandInterface, r commandRow, helper string) (cost commandCost) {
	reading := l.script(node, via, helper+" -- "+r.command)
	if l.err != nil {
		return cost
	}
	l.fail(json.Unmarshal([]byte(reading), &cost.meterReading))
	printed, err := os.ReadFile(filepath.Join(l.Dir(), meterOutput))
	l.fail(err)
	switch {
	case cost.Status != 0 && cost.Status != r.otherStatus:
		l.fail(fmt.Errorf("%s: status %d: %s", via, cost.Status, lastLine(string(printed))))
	case !strings.Contains(string(printed), r.prints):
		l.fail(fmt.Errorf("%s: the output lacks %q: %s", via, r.prints, lastLine(string(printed))))
	}
	return cost
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// cpuByProcess has the seconds of CPU time for some process ids.
type cpuByProcess map[int]float64

// since returns the CPU time after an earlier reading. It misses the processes that have ended.
func (now cpuByProcess) since(before cpuByProcess) (seconds float64) {
	for pid, total := range now {
		seconds += max(0, total-before[pid])
	}
	return seconds
}

// cpuOfDaemons reads the processes of some nodes, without containers and the lab's own.
func (l *commandLab) cpuOfDaemons(nodes ...string) cpuByProcess {
	var namespaces []string
	for _, node := range nodes {
		namespaces = append(namespaces, l.pidNamespaces[node])
	}
	used := cpuByProcess{}
	for _, pid := range processesIn(namespaces...) {
		if !hasArgument(pid, "lab-init") {
			used[pid] = cpuSeconds(pid)
		}
	}
	return used
}

// awaitCalm waits for the daemon of an interface.
func (l *commandLab) awaitCalm(via commandInterface) {
	daemons := slices.DeleteFunc(processesIn(l.pidNamespaces[via.node()]), func(pid int) bool {
		return !hasArgument(pid, "daemon") && !hasArgument(pid, "dockerd")
	})
	if l.err == nil && len(daemons) == 0 {
		l.err = fmt.Errorf("the daemon on %s has ended", via.node())
	}
	if l.err == nil {
		l.err = awaitCalm(l.ctx, daemons)
	}
}

func (l *commandLab) findNamespaces() {
	l.pidNamespaces = map[string]string{}
	for _, node := range []string{ownNode, swarmNode, spareNode} {
		l.pidNamespaces[node] = l.text(node, "readlink /proc/self/ns/pid")
	}
}

// processesIn returns the processes of some pid namespaces.
func processesIn(namespaces ...string) []int {
	return slices.DeleteFunc(processes(), func(pid int) bool {
		own, err := os.Readlink(fmt.Sprint("/proc/", pid, "/ns/pid"))
		return err != nil || !slices.Contains(namespaces, own)
	})
}

func hasArgument(pid int, arg string) bool {
	text, _ := os.ReadFile(fmt.Sprint("/proc/", pid, "/cmdline")) // it may have ended
	return slices.Contains(strings.Split(string(text), "\x00"), arg)
}
