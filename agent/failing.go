package agent

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/reconcile"
)

const (
	// failingFor is the time for which a part must fail before it is reported. Many parts fail once, while something
	// that they need is being created.
	failingFor = 2 * time.Second
	// failingPause is the minimum time between two reports of a part if only the reason has changed.
	failingPause = 30 * time.Second
	// mostFailing limits the number of reported parts, and mostWhy the length of each reason in octets.
	mostFailing = 16
	mostWhy     = 600
)

// failures decides which failures of the node's loops are reported, and when.
type failures struct {
	mu       sync.Mutex
	since    map[string]time.Time // first failure in a row, by part
	reported []swarmnet.PartFailure
	changed  map[string]time.Time // time of the last report of a reason, by part
}

// step takes the current failures and returns those to report, in the same order.
func (f *failures) step(now time.Time, is []swarmnet.PartFailure) []swarmnet.PartFailure {
	f.mu.Lock()
	defer f.mu.Unlock()
	since, changed := map[string]time.Time{}, map[string]time.Time{}
	var out []swarmnet.PartFailure
	for _, x := range is {
		first, known := f.since[x.Part]
		if !known {
			first = now
		}
		since[x.Part] = first
		mayPass := x.Part != swarmnet.PartManager && !x.OfHost()
		if mayPass && now.Sub(first) < failingFor || len(out) == mostFailing {
			continue
		}
		i := slices.IndexFunc(f.reported, func(y swarmnet.PartFailure) bool { return y.Part == x.Part })
		changed[x.Part] = f.changed[x.Part]
		switch {
		case i >= 0 && (f.reported[i] == x || now.Sub(changed[x.Part]) < failingPause):
			x = f.reported[i]
		default:
			changed[x.Part] = now
		}
		out = append(out, x)
	}
	f.since, f.changed, f.reported = since, changed, out
	return out
}

// Failures returns the parts of its desired state that this node fails to apply, and its conditions.
func (a *Agent) Failures() []swarmnet.PartFailure {
	a.failing.mu.Lock()
	defer a.failing.mu.Unlock()
	return a.failing.reported
}

// ManagerFailed reports to the managers why the manager on this node does not work. If err is nil, it works again.
func (a *Agent) ManagerFailed(err error) {
	a.managerErr.Store(&err)
	a.wakePlan()
}

// reportFailures sends the current failures to the managers.
func (a *Agent) reportFailures() {
	now := a.paths.Failures()
	add := func(part string, st reconcile.Status) {
		if st.Err != nil {
			now = append(now, swarmnet.PartFailure{Part: part, Why: oneLine(st.Err)})
		}
	}
	if err := a.managerErr.Load(); err != nil && *err != nil {
		now = append(now, swarmnet.PartFailure{Part: swarmnet.PartManager, Why: oneLine(*err)})
	}
	for _, f := range a.host.Found() {
		add(f.Part, reconcile.Status{Err: errors.New(f.Why)})
	}
	add(swarmnet.PartNetworks, a.fabric.Status())
	if a.parts.tunnelErr != nil {
		add(swarmnet.PartEncryption, reconcile.Status{Err: errors.Join(a.parts.tunnelErr(), a.planning.keyErr)})
	}
	add(swarmnet.PartPorts, a.mesh.Status())
	add(swarmnet.PartFirewall, a.firewall.Status())
	_, err := a.floatingStatus()
	add(swarmnet.PartFloating, reconcile.Status{Err: err})
	for _, n := range a.runners.Networks() {
		if n.Loop != nil {
			add(n.Part, n.Loop.Status())
		}
	}
	list := a.failing.step(time.Now(), now)
	if a.inCluster() {
		a.session.Failing(list)
	}
}

// oneLine returns the error's text in one line of at most mostWhy octets.
func oneLine(err error) string {
	s := strings.ReplaceAll(err.Error(), "\n", "; ")
	if len(s) > mostWhy {
		s = strings.ToValidUTF8(s[:mostWhy], "") + "…"
	}
	return s
}
