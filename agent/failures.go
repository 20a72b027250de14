package agent

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/reconcile"
	"github.com/swarmnet/swarmnet/model"
)

// A part is a piece of the node that can fail by itself, such as its networks, its published ports, one sandbox or its
// disk.

const (
	// failureReportDelay is the time for which a part must fail before it is reported. Many parts fail once, while
	// something that they need is being created.
	failureReportDelay = 2 * time.Second
	// failureReportPause is the minimum time between two reports of a part if only the reason has changed.
	failureReportPause = 30 * time.Second
	// maxReportedFailures limits the number of reported parts, and maxReasonLen the length of each reason in bytes.
	maxReportedFailures = 16
	maxReasonLen        = 600
)

// failureReports decides which failures of the node's loops are reported, and when.
type failureReports struct {
	mu       sync.Mutex
	since    map[string]time.Time // first failure in a row, by part
	reported []model.PartFailure
	changed  map[string]time.Time // time of the last report of a reason, by part
}

// update takes the current failures and returns those to report, in the same order.
func (f *failureReports) update(now time.Time, current []model.PartFailure) []model.PartFailure {
	f.mu.Lock()
	defer f.mu.Unlock()
	since, changed := map[string]time.Time{}, map[string]time.Time{}
	var out []model.PartFailure
	for _, failure := range current {
		first, known := f.since[failure.Part]
		if !known {
			first = now
		}
		since[failure.Part] = first
		mayBeTransient := failure.Part != model.PartManager && !failure.OfHost()
		tooRecent := mayBeTransient && now.Sub(first) < failureReportDelay
		if tooRecent || len(out) == maxReportedFailures {
			continue
		}
		i := slices.IndexFunc(f.reported, func(y model.PartFailure) bool { return y.Part == failure.Part })
		changed[failure.Part] = f.changed[failure.Part]
		if i >= 0 && (f.reported[i] == failure || now.Sub(changed[failure.Part]) < failureReportPause) {
			failure = f.reported[i] // the reason is the same, or it is too early to report another
		} else {
			changed[failure.Part] = now
		}
		out = append(out, failure)
	}
	f.since, f.changed, f.reported = since, changed, out
	return out
}

// Failures returns the parts of its desired state that this node fails to apply, and the faults of its host.
func (a *Agent) Failures() []model.PartFailure {
	a.failureReports.mu.Lock()
	defer a.failureReports.mu.Unlock()
	return a.failureReports.reported
}

// ManagerFailed reports to the managers why the manager on this node does not work. If err is nil, it works again.
func (a *Agent) ManagerFailed(err error) {
	a.managerErr.Store(&err)
	a.wakePlan()
}

// reportFailures sends the current failures to the managers.
func (a *Agent) reportFailures() {
	current := a.paths.Failures() // of the data paths to other nodes
	add := func(part string, st reconcile.Status) {
		if st.Err != nil {
			current = append(current, model.PartFailure{Part: part, Why: oneLine(st.Err)})
		}
	}
	if err := a.managerErr.Load(); err != nil && *err != nil {
		current = append(current, model.PartFailure{Part: model.PartManager, Why: oneLine(*err)})
	}
	for _, f := range a.hostWatch.Found() {
		add(f.Part, reconcile.Status{Err: errors.New(f.Why)})
	}
	add(model.PartNetworks, a.fabricLoop.Status())
	if a.parts.tunnelErr != nil {
		add(model.PartEncryption, reconcile.Status{Err: errors.Join(a.parts.tunnelErr(), a.planning.keyErr)})
	}
	add(model.PartPorts, a.meshLoop.Status())
	add(model.PartFirewall, a.firewallLoop.Status())
	_, err := a.floatingStatus()
	add(model.PartFloating, reconcile.Status{Err: err})
	for _, n := range a.runners.Networks() {
		if n.Loop != nil {
			add(n.Part, n.Loop.Status())
		}
	}
	list := a.failureReports.update(time.Now(), current)
	if a.inCluster() {
		a.session.Failing(list)
	}
}

// oneLine returns the error's text in one line of at most maxReasonLen bytes.
func oneLine(err error) string {
	s := strings.ReplaceAll(err.Error(), "\n", "; ")
	if len(s) > maxReasonLen {
		s = strings.ToValidUTF8(s[:maxReasonLen], "") + "…"
	}
	return s
}
