package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"
)

const (
	cpuRounds = 5
	logRate   = 100 // lines per second
	logLength = 100 // bytes
	logSpan   = 5 * time.Second
)

const cpuMethod = `CPU time is that of the node's processes outside containers: daemon, containerd and all shims.
While one side works, the other is measured at rest, with one container. That is subtracted from the other figures.
Lines of 100 bytes go to the container's standard output, and are stored with the default settings.
Queries go from the container's network namespace to its resolver, and ask for the address of a service.`

// sleeper is the container of one side in which the work seems to happen. This program does it from outside, so that
// the node's processes do not include the workload.
type sleeper struct {
	*orchestrator
	container string
	proc      string // its directory in this program's /proc
	others    []int  // the other processes of its node
	idle      sample // their share of a core at rest
}

// usage is the CPU time that a side has needed for some operations.
type usage struct{ cpu, seconds, operations float64 }

// compareCPU measures the CPU time for a log line and for a DNS query.
func compareCPU(r rivals) []row {
	sides := [2]*sleeper{startSleeper(r[0]), startSleeper(r[1])}
	r[0].fail(sleep(r[0].ctx, 10*time.Second)) // for the aftermath of the starts
	measure := func(work func(*sleeper) int) (used [2][]usage) {
		r.inTurns(cpuRounds, func(side int) {
			busy, resting := sides[side], sides[1-side]
			busyBefore, restingBefore, began := busy.cpu(), resting.cpu(), time.Now()
			operations := work(busy)
			seconds := time.Since(began).Seconds()
			used[side] = append(used[side], usage{busy.cpu() - busyBefore, seconds, float64(operations)})
			resting.idle = append(resting.idle, (resting.cpu()-restingBefore)/seconds)
		})
		return used
	}
	lines := measure((*sleeper).writeLines)
	queries := measure(func(s *sleeper) int { return s.query(dnsRate) })
	storm := measure(func(s *sleeper) int { return s.query(0) })
	for i, s := range sides {
		s.checkLog(lines[i])
		s.removeServices("sleeper")
	}
	a, b := sides[0], sides[1]
	return slices.Concat(
		against(fmt.Sprintf("CPU for a log line, at %d a second", logRate), "µs", a.each(lines[0]), b.each(lines[1])),
		against(fmt.Sprintf("CPU for a DNS query, at %d a second", dnsRate), "µs",
			a.each(queries[0]), b.each(queries[1])),
		against(fmt.Sprintf("CPU for a DNS query, %d at a time", inFlight), "µs", a.each(storm[0]), b.each(storm[1])),
		against("CPU at rest, of a core", "%", a.idlePercent(), b.idlePercent()))
}

func startSleeper(o *orchestrator) *sleeper {
	arg := fmt.Sprint(3e8+os.Getpid(), ".", o.node[1:]) // no other process sleeps for this
	s := &sleeper{orchestrator: o, container: o.startService("sleeper", sleepImage+" sleep "+arg)}
	o.awaitThat("the service has an address", func() bool {
		return o.docker("exec "+s.container+" nslookup -type=a sleeper. | grep '^Name:' || :") != ""
	})
	namespace := o.text(o.node, "readlink /proc/self/ns/pid") // containers have their own
	for _, pid := range processes() {
		proc := fmt.Sprint("/proc/", pid)
		if sleepsFor(pid, arg) {
			s.proc = proc
		}
		if own, _ := os.Readlink(proc + "/ns/pid"); own == namespace {
			s.others = append(s.others, pid)
		}
	}
	return s
}

func (s *sleeper) cpu() (seconds float64) {
	for _, pid := range s.others {
		seconds += cpuSeconds(pid)
	}
	return seconds
}

// each returns the microseconds of CPU time for one operation.
func (s *sleeper) each(rounds []usage) (micros sample) {
	for _, u := range rounds {
		micros = append(micros, 1e6*(u.cpu-s.idle.median()*u.seconds)/u.operations)
	}
	return micros
}

func (s *sleeper) idlePercent() (percent sample) {
	for _, share := range s.idle {
		percent = append(percent, 100*share)
	}
	return percent
}

func (s *sleeper) writeLines() (lines int) {
	stdout, err := os.OpenFile(s.proc+"/fd/1", os.O_WRONLY, 0)
	if err != nil {
		s.fail(err)
		return 0
	}
	defer stdout.Close()
	tick := time.NewTicker(time.Second / logRate)
	defer tick.Stop()
	for ; lines < int(logRate*logSpan/time.Second) && s.err == nil; lines++ {
		_, err := fmt.Fprintf(stdout, "line %0*d\n", logLength-len("line \n"), lines)
		s.fail(err)
		<-tick.C
	}
	return lines
}

// checkLog fails unless the log has all lines.
func (s *sleeper) checkLog(rounds []usage) {
	written := 0
	for _, u := range rounds {
		written += int(u.operations)
	}
	if stored := s.docker("logs " + s.container + " | wc -l"); stored != strconv.Itoa(written) {
		s.fail(fmt.Errorf("%s: the log has %s of %d lines", s.node, stored, written))
	}
}

// query sends DNS queries at a rate. If that is 0, it sends one after each answer.
func (s *sleeper) query(rate int) (answers int) {
	var out bytes.Buffer
	var result dnsResult
	s.fail(askForNames(s.ctx, []string{"-netns", s.proc + "/ns/net", "-rate", strconv.Itoa(rate), "sleeper"}, &out))
	s.fail(json.Unmarshal(out.Bytes(), &result))
	if result.Answers == 0 {
		s.fail(fmt.Errorf("%s: no query was answered", s.node))
	}
	return result.Answers
}
