package agent

import (
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/model"
)

// Drift is reported by part of the node: its networks, its published ports, its firewall rule, its floating addresses,
// or one sandbox.

const (
	// maxDriftLines is the maximum number of lines in a report.
	maxDriftLines = 8
	// driftReportInterval is the minimum time between two reports of a part. Changes within it are collected, so that a
	// repeated change does not hide other reports.
	driftReportInterval = 10 * time.Second
)

// Drift is a repaired difference between our objects in the kernel and their last applied state.
type Drift struct {
	// Lines are the first changes of the repair: "+ …" for a missing or changed object, "- …" for an unexpected one.
	// Changes is their total number.
	Lines   []string
	Changes int
}

// String returns the drift as one line, such as "route 10.0.1.7/32 was missing or wrong: restored".
func (d Drift) String() string {
	var out []string
	for _, l := range d.Lines {
		if rest, ok := strings.CutPrefix(l, "+ "); ok {
			out = append(out, rest+" was missing or wrong: restored")
		} else {
			out = append(out, strings.TrimPrefix(l, "- ")+" was too much: removed")
		}
	}
	s := strings.Join(out, "; ")
	if more := d.Changes - len(d.Lines); more > 0 {
		s += "; and " + strconv.Itoa(more) + " more"
	}
	return s
}

func (d *Drift) addLines(lines []string) {
	d.Changes += len(lines)
	d.Lines = append(d.Lines, lines[:min(len(lines), maxDriftLines-len(d.Lines))]...)
}

// driftLog counts drift and collects it for reports. The zero value is ready to use.
type driftLog struct {
	mu      sync.Mutex
	changes uint64            // total number of changes
	pending map[string]*Drift // by part: changes since the last report, within driftReportInterval
}

// record adds the changes of a pass over a part. It calls report with them at once, or at the end of the part's current
// driftReportInterval. afterFunc is time.AfterFunc.
func (d *driftLog) record(part string, lines []string, report func(Drift), afterFunc func(time.Duration, func())) {
	d.mu.Lock()
	d.changes += uint64(len(lines))
	if pending, ok := d.pending[part]; ok {
		pending.addLines(lines)
		d.mu.Unlock()
		return
	}
	if d.pending == nil {
		d.pending = map[string]*Drift{}
	}
	d.pending[part] = &Drift{}
	d.mu.Unlock()
	var first Drift
	first.addLines(lines)
	report(first)
	afterFunc(driftReportInterval, func() { d.flushPending(part, report, afterFunc) })
}

// flushPending ends a part's interval. If changes were collected in it, it reports them and begins another.
func (d *driftLog) flushPending(part string, report func(Drift), afterFunc func(time.Duration, func())) {
	d.mu.Lock()
	pending := d.pending[part]
	if pending.Changes == 0 {
		delete(d.pending, part)
	} else {
		d.pending[part] = &Drift{}
	}
	d.mu.Unlock()
	if pending.Changes > 0 {
		report(*pending)
		afterFunc(driftReportInterval, func() { d.flushPending(part, report, afterFunc) })
	}
}

// count returns the total number of changes.
func (d *driftLog) count() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.changes
}

// driftRecorder returns the callback that records drift: changes that a pass had to make although the desired state had
// been applied. part is a part of the node's network. If it is a sandbox, id is set. The drift is counted, logged,
// and added to the node's events.
func (a *Agent) driftRecorder(part string, id model.TaskID) func([]string) {
	e := local.Event{Kind: "node", Action: local.ActionDrift, ID: string(a.cfg.NodeID), Name: a.cfg.Hostname, Actor: "node"}
	if id != "" {
		e.Kind, e.ID, e.Name = "sandbox", string(id), strings.TrimPrefix(part, model.PartSandbox(""))
	}
	report := func(d Drift) {
		a.cfg.Logger.Warn("drift", "of", part, "found", d.String())
		if a.cfg.Local != nil {
			e := e
			e.Detail = d.String()
			if id == "" {
				e.Detail = part + ": " + e.Detail
			}
			a.cfg.Local.Tell(e)
		}
	}
	return func(lines []string) {
		a.drifts.record(part, lines, report, func(d time.Duration, f func()) { time.AfterFunc(d, f) })
	}
}

// wrongCacheRecorder is driftRecorder for the differences that a verification has found. They are our own bug.
func (a *Agent) wrongCacheRecorder(part string, id model.TaskID) func([]string) {
	recordDrift := a.driftRecorder(part, id)
	return func(lines []string) {
		var d Drift
		d.addLines(lines)
		a.cfg.Logger.Error(plan.WrongCacheMessage, "of", part, "found", d.String())
		recordDrift(lines)
	}
}
