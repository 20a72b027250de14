package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	startedReplicas = 20
	checkedReplicas = 5
	checkSpan       = 4 * time.Second
	// afterStart is the time in which a node finishes the work of a start.
	afterStart = time.Second
	// ticksPerSecond is the unit of the times in /proc.
	ticksPerSecond = 100
)

const startsMethod = `CPU time is that of all processes of the node, including containers and ended processes.
A start is one of 20 by which a service grows. A health check is a shell that writes a byte.
Swarm uses runc in all rows. It can be set up with crun, too.`

// compareStarts measures the CPU time for the start of a container and for a health check, with each OCI runtime.
func compareStarts(r rivals) (rows []row) {
	for _, runtime := range []string{"crun", "runc"} { // the default stays for the next parts
		r[0].fail(r[0].Stop(r[0].node, false))
		r[0].fail(r[0].Start(r[0].ctx, r[0].node, "--dns", "192.0.2.254", "--oci-runtime", runtime))
		r[0].fail(r[0].WaitContainerd(r[0].ctx, r[0].node))
		var starts, checks [2]sample
		r.inTurns(cpuRounds, func(side int) {
			starts[side] = append(starts[side], 1000*r[side].cpuOfAStart())
			checks[side] = append(checks[side], 1000*r[side].cpuOfACheck())
		})
		rows = slices.Concat(
			against("CPU for a health check, with "+runtime, "ms", checks[0], checks[1]),
			against("CPU for a start, with "+runtime, "ms", starts[0], starts[1]), rows)
	}
	return rows
}

func (o *orchestrator) cpuOfAStart() float64 {
	arg := fmt.Sprint(4e8 + os.Getpid()) // no other process sleeps for this
	o.await(1, arg, createService+"--name started "+sleepImage+" sleep "+arg)
	defer o.removeServices("started")
	o.fail(sleep(o.ctx, afterStart))
	return o.cpuDuring(func() {
		o.await(1+startedReplicas, arg, fmt.Sprint("service scale -d started=", 1+startedReplicas))
		o.fail(sleep(o.ctx, afterStart))
	}) / startedReplicas
}

func (o *orchestrator) cpuOfACheck() float64 {
	arg := fmt.Sprint(5e8 + os.Getpid())
	o.await(checkedReplicas, arg, fmt.Sprint(createService, "--name checked --replicas ", checkedReplicas,
		" --health-cmd 'echo >>/checks' --health-interval 250ms ", sleepImage, " sleep ", arg))
	defer o.removeServices("checked")
	o.awaitThat("the checks run", func() bool { return checksOf(arg) > 4*checkedReplicas })
	var checks int64
	cpu := o.cpuDuring(func() {
		before := checksOf(arg)
		o.fail(sleep(o.ctx, checkSpan))
		checks = checksOf(arg) - before
	})
	return cpu / float64(checks)
}

// checksOf counts the health checks of the containers that run `sleep arg`.
func checksOf(arg string) (count int64) {
	for _, pid := range processes() {
		if !sleepsFor(pid, arg) {
			continue
		}
		if file, err := os.Stat(fmt.Sprint("/proc/", pid, "/root/checks")); err == nil {
			count += file.Size()
		}
	}
	return count
}

// cpuDuring returns the seconds of CPU time that the node needs while work runs.
func (o *orchestrator) cpuDuring(work func()) float64 {
	namespace := o.text(o.node, "readlink /proc/self/ns/pid")
	before := cpuOfNode(namespace)
	work()
	return cpuOfNode(namespace) - before
}

// cpuOfNode sums the processes of a pid namespace and their children, which include the containers. The time of a
// process that has ended is found at the process that has reaped it.
func cpuOfNode(namespace string) (seconds float64) {
	inNode := func(pid string) bool {
		own, _ := os.Readlink("/proc/" + pid + "/ns/pid")
		return own == namespace
	}
	for _, pid := range processes() {
		stat, err := os.ReadFile(fmt.Sprint("/proc/", pid, "/stat"))
		if err != nil {
			continue // it has ended
		}
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:])) // see proc_pid_stat(5)
		if parent := fields[1]; inNode(strconv.Itoa(pid)) || inNode(parent) {
			childrensUser, _ := strconv.ParseFloat(fields[13], 64)
			childrensSystem, _ := strconv.ParseFloat(fields[14], 64)
			seconds += cpuSeconds(pid) + (childrensUser+childrensSystem)/ticksPerSecond
		}
	}
	return seconds
}
