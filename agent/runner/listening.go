package runner

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/hostport"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

const (
	// listenTimeout is the time that a new task without a health check has to listen on its published ports. After it,
	// the task gets connections anyway.
	listenTimeout = time.Second
	// containerListenTimeout replaces listenTimeout while a container listens on none of its ports, because entrypoints
	// often prepare first.
	containerListenTimeout = 30 * time.Second
)

// awaitsListening reports whether a new workload does not listen yet on the ports that its service publishes. It would
// refuse connections, so other tasks get them. The check reads the list of sockets and opens no connection.
func (r *runner) awaitsListening(want desired.Task, workload executor.Status) bool {
	if want.Stack.Adoption != nil {
		return r.isAdoptedStarting(want, workload)
	}
	if want.Spec.Health != nil || workload.Phase != executor.Running || want.Status.State >= model.TaskRunning {
		return false
	}
	// want.Expected are the ports that will get connections. want is a copy, so it may be changed.
	if want.Owner != "" { // a sidecar gets its clients through its owner
		owner := r.runners.Wanted(want.Owner)
		want.Expected = owner.Expected
		want.Sandbox = owner.Sandbox
	}
	if len(want.Expected) == 0 {
		return r.awaitsExposedPort(want, workload)
	}
	age, limit := time.Since(workload.StartedAt), listenTimeout
	missing := countUnboundPorts(workload.PID, want.Expected)
	if want.Spec.Container != nil && isLoadBalanced(want) && missing == len(want.Expected) {
		limit = containerListenTimeout
	}
	if age >= limit || missing == 0 {
		return false
	}
	r.sockets.start(workload, time.Now())
	return true
}

// isLoadBalanced reports whether other tasks can take the connections of a task. That is so for a service's task, and
// for a standalone container that is a Member of an external service.
func isLoadBalanced(t desired.Task) bool { return !t.Standalone() || t.Member != "" }

// awaitsExposedPort is awaitsListening for a task without published ports, such as one behind a proxy. One port of its
// image is enough, because images expose all that they might use.
func (r *runner) awaitsExposedPort(want desired.Task, workload executor.Status) bool {
	age := time.Since(workload.StartedAt)
	// Clients of a service reach it over a network of the cluster, not over one that is local to the node.
	hasClients := slices.ContainsFunc(want.Sandbox.Interfaces, func(i overlay.Interface) bool { return !i.VNI.Local() })
	exposesPorts := workload.Image != nil && len(workload.Image.Exposed) > 0
	if !exposesPorts || !isLoadBalanced(want) || !hasClients {
		return false
	}
	if age >= containerListenTimeout || hostport.ServesAny(workload.PID, workload.Image.Exposed) {
		return false
	}
	r.sockets.start(workload, time.Now())
	return true
}

// isAdoptedStarting is awaitsListening for an adopted sandbox, whose container another engine runs. That engine first
// moves our interface into the container's namespace. Until then, it has not said whether the container joins a
// service.
func (r *runner) isAdoptedStarting(want desired.Task, workload executor.Status) bool {
	if workload.Phase != executor.Running || want.Status.State >= model.TaskRunning {
		return false
	}
	ready := !want.Stack.Adoption.Moving() && (want.Member == "" || listensOnAll(workload.PID, want.Expected))
	if ready || time.Since(workload.StartedAt) >= containerListenTimeout {
		return false
	}
	r.sockets.start(workload, time.Now())
	return true
}

// listensOnAll reports whether the network namespace of a process has a socket for each port.
func listensOnAll(pid int, ports []model.PortSpec) bool { return countUnboundPorts(pid, ports) == 0 }

// countUnboundPorts counts the TCP and UDP ports for which the network namespace of a process has no socket. If the
// sockets cannot be read, the process has probably ended, and all count.
func countUnboundPorts(pid int, ports []model.PortSpec) (count int) {
	bound := map[model.Protocol]map[uint16]bool{}
	for _, p := range ports {
		if p.Protocol == model.SCTP {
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
