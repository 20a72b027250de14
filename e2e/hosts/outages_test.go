package hosts

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"
)

// This file decides which requests may fail while a host of the year is out of service.

// runningOn returns the running tasks of some of an application's services on a host.
func (y year) runningOn(node, app string, services []string) (ids []string) {
	for _, s := range services {
		ids = append(ids, strings.Fields(y.must("n1", "swarmnet service ps --format '{{.ID}} {{.CurrentState}}' "+
			"--filter desired-state=running --filter node="+node+" "+app+"_"+s+" 2>&1 | sed -n 's/ Running.*//p'"))...)
	}
	return ids
}

// endOf returns the time at which a task has ended.
func (y year) endOf(task string) (at time.Time) {
	out := y.must("n1", "swarmnet inspect --type task --format '{{json .Status.Timestamp}}' "+task)
	check(y.t, json.Unmarshal([]byte(out), &at))
	return at
}

// outOfService calls work, which takes a host out of service and back. An application with data there may be down, but
// only after those of its tasks have left that can run elsewhere.
func (y year) outOfService(node string, work func()) {
	began := time.Now()
	leaving := map[*clients][]string{} // of the applications that may be down
	for _, c := range y.clients {
		if y.hosts == 1 {
			leaving[c] = nil
		} else if y.runningOn(node, c.name, c.stateful) != nil {
			leaving[c] = y.runningOn(node, c.name, c.movable)
		}
	}
	work()
	y.settle()
	for c, tasks := range leaving {
		from := began
		for _, t := range tasks {
			from = slices.MaxFunc([]time.Time{from, y.endOf(t)}, time.Time.Compare)
		}
		c.allow(from, time.Now(), func(r request) bool { return r.refused() || y.hosts == 1 })
	}
}

// restartHost shuts a host down and boots it. It returns the time in which it was off, until systemd has started the
// daemon. The connections that enter through the host must break, so that their clients can try again.
func (y year) restartHost(node string) (off span) {
	began := time.Now()
	check(y.t, y.halt(node, false))
	halted := time.Now()
	for _, c := range y.clients {
		c.allow(began, halted, request.broken)
	}
	time.Sleep(y.firmware)
	check(y.t, y.boot(node))
	y.awaitBoot(node)
	started := y.must(node, `date -Ins -d "$(systemctl show --timestamp=us --value -p InactiveExitTimestamp swarmnet)"`)
	booted, err := time.Parse(time.RFC3339Nano, started)
	check(y.t, err)
	y.awaitNodes()
	y.await(node, "swarmnet diff")
	return span{halted, booted}
}

// reboot restarts a host without preparation. If it has the database of notes, reboot reports the downtime.
func (y year) reboot(node string) {
	began, database := time.Now(), y.runningOn(node, notes.name, notes.stateful)
	var off span
	y.outOfService(node, func() { off = y.restartHost(node) })
	if database == nil {
		return
	}
	stop := y.loggedSpan(database[0], "received fast shutdown", "database system is shut down")
	start := y.loggedSpan(y.runningOn(node, notes.name, notes.stateful)[0], "starting PostgreSQL", "ready to accept")
	down := y.clients[notes.name].downtime(began)
	needed := off.length() + stop.length() + start.length()
	y.t.Logf("notes was down for %v; its host was off for %v, and its database stopped and started in %v: %v more",
		down.length(), off.length(), stop.length()+start.length(), down.length()-needed)
	y.t.Logf("of that, %v before the database stopped, %v until the host was off, %v until it started, and %v after",
		span{down.from, stop.from}.length(), span{stop.to, off.from}.length(), span{off.to, start.from}.length(),
		span{start.to, down.to}.length())
}

// span is a stretch of time. All machines have the test's clock.
type span struct{ from, to time.Time }

func (s span) length() time.Duration { return s.to.Sub(s.from).Round(100 * time.Millisecond) }

// loggedSpan returns the times of two messages of PostgreSQL.
func (y year) loggedSpan(task, first, last string) span {
	log := y.must("n1", "swarmnet service logs "+task+" 2>&1 | tail -1000")
	at := func(message string) time.Time {
		m := regexp.MustCompile(`(\S+ \S+) \S+ \[\d+\] LOG: .*` + message).FindStringSubmatch(log)
		if m == nil {
			y.t.Fatalf("PostgreSQL has not logged %q:\n%s", message, log)
		}
		t, err := time.Parse(time.DateTime, m[1])
		check(y.t, err)
		return t
	}
	return span{at(first), at(last)}
}
