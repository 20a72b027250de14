package runner

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/hostport"
)

const (
	// listenTimeout is the maximum time until a new task without a health check gets connections, even if it does not
	// listen on its published ports yet.
	listenTimeout = time.Second
	// containerTimeout replaces it while a container listens on none of them, because entrypoints often prepare first.
	containerTimeout = 30 * time.Second
	// listenInterval is the least interval at which its sockets are checked.
	listenInterval = 10 * time.Millisecond
	// longestListenPause is the greatest such interval.
	longestListenPause = 500 * time.Millisecond
)

// listenPause returns the time until the next check of the sockets. It prolongs a start by a twentieth at most.
func listenPause(age time.Duration) time.Duration {
	return min(max(listenInterval, age/20), longestListenPause)
}

// notListening reports whether a new workload does not listen yet on the ports that its service publishes. It would
// refuse connections, so others get them. This is checked without a connection.
func (r *runner) notListening(want desired.Task, w executor.Status) bool {
	if want.Stack.Adoption != nil {
		return r.containerStarts(want, w)
	}
	if want.Spec.Health != nil || w.Phase != executor.Running || want.Status.State >= swarmnet.TaskRunning {
		return false
	}
	if want.Owner != "" { // a sidecar gets its clients through its owner
		owner := r.all.Wanted(want.Owner)
		want.Expected = owner.Expected
		want.Sandbox = owner.Sandbox
	}
	if len(want.Expected) == 0 {
		return r.awaitsExposed(want, w)
	}
	age, limit := time.Since(w.StartedAt), listenTimeout
	missing := unbound(w.PID, want.Expected)
	if want.Spec.Container != nil && balanced(want) && missing == len(want.Expected) {
		limit = containerTimeout
	}
	if age >= limit || missing == 0 {
		return false
	}
	r.poll(listenPause(age))
	return true
}

// balanced reports whether other tasks can take the connections of a task.
func balanced(t desired.Task) bool { return !t.Standalone() || t.Member != "" }

// awaitsExposed is notListening for a task without published ports, such as one behind a proxy. One port of its image
// is enough, because images expose all that they might use.
func (r *runner) awaitsExposed(want desired.Task, w executor.Status) bool {
	age := time.Since(w.StartedAt)
	hasClients := slices.ContainsFunc(want.Sandbox.Interfaces, func(i desired.Interface) bool { return !i.VNI.Local() })
	if w.Image == nil || len(w.Image.Exposed) == 0 || !balanced(want) || !hasClients ||
		age >= containerTimeout || hostport.ServesAny(w.PID, w.Image.Exposed) {
		return false
	}
	r.poll(listenPause(age))
	return true
}

// poll wakes the runner after a time, unless that is due already.
func (r *runner) poll(after time.Duration) {
	if !r.polls.Swap(true) {
		time.AfterFunc(after, func() { r.polls.Store(false); r.poke() })
	}
}

// containerStarts is notListening for an adopted sandbox. While the engine moves the interface, it has not told yet
// whether the container joins a service.
func (r *runner) containerStarts(want desired.Task, w executor.Status) bool {
	if w.Phase != executor.Running || want.Status.State >= swarmnet.TaskRunning {
		return false
	}
	ready := !want.Stack.Adoption.Moving() && (want.Member == "" || listensOnAll(w.PID, want.Expected))
	if ready || time.Since(w.StartedAt) >= containerTimeout {
		return false
	}
	r.poll(max(5*listenInterval, listenPause(time.Since(w.StartedAt))))
	return true
}

// listensOnAll reports whether the network namespace of a process has a socket for each port.
func listensOnAll(pid int, ports []swarmnet.PortSpec) bool { return unbound(pid, ports) == 0 }

// unbound counts the TCP and UDP ports for which the network namespace of a process has no socket. If the sockets
// cannot be read, the process has probably ended, and all count.
func unbound(pid int, ports []swarmnet.PortSpec) (count int) {
	bound := map[swarmnet.Protocol]map[uint16]bool{}
	for _, p := range ports {
		if p.Protocol == swarmnet.SCTP {
			continue
		}
		if bound[p.Protocol] == nil {
			bound[p.Protocol] = hostport.Ports(pid, p.Protocol)
		}
		if !bound[p.Protocol][p.Target] {
			count++
		}
	}
	return count
}
