// Package kernel reads a task's symptoms from proc(5) and its cgroups. What cannot be read is no symptom.
package kernel

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor/pressure"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/linux/hostport"
	"github.com/swarmnet/swarmnet/model"
)

// lasting is the time for which a symptom must hold, because busy programs touch their limits and fill their queues.
const lasting = 2 * time.Second

// Read returns the symptoms of a task with this main process. It only waits if there seems to be one. That wait
// outlasts the deadline of ctx, because on a busy host it begins late, and an empty result would mean a healthy task.
func Read(ctx context.Context, pid int, t model.Task) []pressure.Symptom {
	g := cgroup.OfTask(pid, string(t.ID))
	failedForks := g.Number("pids.events", "max ")
	held, waiting := atLimits(pid, g), hostport.Unaccepted(pid)
	onHost := model.OnHost(t.Networks)
	if onHost { // the sockets may be those of any program
		clear(waiting)
	}
	for end := time.Now().Add(lasting); time.Now().Before(end) && len(held)+len(waiting)+int(failedForks) > 0; {
		time.Sleep(lasting / 5)
		if errors.Is(ctx.Err(), context.Canceled) {
			return nil
		}
		limits, queued := atLimits(pid, g), hostport.Unaccepted(pid)
		held = slices.DeleteFunc(held, func(s pressure.Symptom) bool { return !slices.Contains(limits, s) })
		maps.DeleteFunc(waiting, func(name string, _ uint16) bool { return queued[name] == 0 })
	}
	add := func(kind pressure.Kind, subject string, amount, least uint64) {
		s := pressure.Symptom{Kind: kind, Subject: subject, Amount: amount}
		if amount >= least && !slices.Contains(held, s) {
			held = append(held, s)
		}
	}
	if len(waiting) > 0 {
		add(pressure.Unaccepted, fmt.Sprint(slices.Min(slices.Collect(maps.Values(waiting)))), uint64(len(waiting)), 1)
	}
	if g.Number("pids.events", "max ") > failedForks {
		add(pressure.Pids, "", g.Number("pids.max", ""), 1)
	}
	add(pressure.Forks, "", failedForks, 1)
	add(pressure.Kills, "", g.Number("memory.events", "oom_kill ")+g.Number("memory.oom_control", "oom_kill "), 1)
	const leastPeriods = 30 // a start alone often uses the whole quota
	periods := max(g.Number("cpu.stat", "nr_periods "), leastPeriods)
	add(pressure.Throttled, "", 100*g.Number("cpu.stat", "nr_throttled ")/periods, 50)
	for _, resource := range []string{"cpu", "memory", "io"} {
		add(pressure.Stalled, resource, g.Number(resource+".pressure", "full avg10="), 50)
	}
	if !t.Standalone() && !onHost && resolverSilent(ctx, pid) { // an engine may run the resolver of others
		held = append(held, pressure.Symptom{Kind: pressure.NoResolver})
	}
	return slices.Concat(held, nearLimits(pid, g, t.Spec.Resources.Limits.MemoryBytes, held), ofMounts(pid, t.Spec))
}

// atLimits returns the symptoms that may pass in a moment.
func atLimits(pid int, g cgroup.Group) (out []pressure.Symptom) {
	dir := fmt.Sprint("/proc/", pid)
	status, _ := os.ReadFile(dir + "/status")
	frozen := g.Number("cgroup.events", "frozen ") + g.Number("freezer.self_freezing", "")
	if frozen > 0 || bytes.Contains(status, []byte("\nState:\tT")) {
		out = append(out, pressure.Symptom{Kind: pressure.Stopped})
	}
	limit := g.Number("pids.max", "")
	if limit > 0 && g.Number("pids.current", "") >= limit && g.Number("pids.events", "max ") > 0 {
		out = append(out, pressure.Symptom{Kind: pressure.Pids, Amount: limit})
	}
	var files unix.Rlimit
	if unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &files) != nil {
		return out
	}
	if _, err := os.Lstat(fmt.Sprint(dir, "/fd/", files.Cur-1)); err == nil { // the last number is given out last
		if open, _ := os.ReadDir(dir + "/fd"); uint64(len(open)) >= files.Cur {
			out = append(out, pressure.Symptom{Kind: pressure.Files, Amount: files.Cur})
		}
	}
	return out
}
