package agent

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/logscan"
	"github.com/swarmnet/swarmnet/agent/sandbox/killswitch"
	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/doctor/pressure"
	pressurekernel "github.com/swarmnet/swarmnet/doctor/pressure/kernel"
	"github.com/swarmnet/swarmnet/doctor/taskview"
	"github.com/swarmnet/swarmnet/internal/linux/hostport"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// maxOtherSockets limits the reported sockets of a task, for each protocol, besides those of published ports.
const maxOtherSockets = 8

// CheckTasks returns the tasks' part of a health report: the sockets and the dead name servers of one service's running
// tasks. If service is empty, it covers all services and adds the tasks' symptoms, which take longer.
func (a *Agent) CheckTasks(ctx context.Context, service model.ServiceID) (out []*pb.CheckedTask) {
	set := a.Assigned()
	logs := logscan.New(a.parts.executor, len(set.Tasks))
	names := sync.OnceValue(func() taskview.Names { return taskview.NamesOf(set) })
	var probes panics.WaitGroup
	defer probes.Wait() // they complete the elements of out
	for id, t := range set.Tasks {
		// In is the task's service, or the external service that a standalone container has joined.
		ofOtherService := service != "" && t.In() != service
		if t.In() == "" || ofOtherService || ctx.Err() != nil {
			continue
		}
		workload := a.parts.executor.Status(id)
		if workload.Phase != executor.Running {
			continue
		}
		sockets, ok := taskSockets(workload.PID, slices.Concat(t.Ports, set.Services[t.In()].Ports))
		if !ok {
			continue
		}
		checked, ownNetwork := &pb.CheckedTask{Id: string(id)}, !model.OnHost(t.Networks)
		if ownNetwork {
			checked.Sockets = sockets
		}
		if ownNetwork && len(t.Ports)+len(set.Services[t.In()].Ports) > 0 {
			// If a VPN has the task's default route, the replies of its published ports may go into that tunnel.
			checked.Tunnel = killswitch.Tunnel(fmt.Sprintf("/proc/%d/ns/net", workload.PID))
		}
		out = append(out, checked)
		if service == "" {
			probes.Go(func() {
				placed := t
				placed.Spec = t.SpecOn(set.Nodes[set.Self])
				symptoms := taskSymptoms(ctx, placed, workload, logs, names())
				for _, s := range append(symptoms, a.refusedWrites.symptoms(id, time.Now())...) {
					checked.Strains = append(checked.Strains, // the API's name for symptoms
						&pb.TaskStrain{Kind: string(s.Kind), Subject: s.Subject, Amount: s.Amount})
				}
			})
		}
		if len(t.Spec.DNS.Servers) == 0 || !ownNetwork {
			continue
		}
		probes.Go(func() {
			// Dead servers are reported only if none is alive.
			if servers := a.parts.resolver.Probe(ctx, id); servers.Alive == nil {
				for _, addr := range servers.Dead {
					checked.DeadNameServers = append(checked.DeadNameServers, addr.String())
				}
			}
		})
	}
	return out
}

// taskSymptoms returns the symptoms of a running task. These are pressure on its resource limits, names and mounts that
// differ from its spec, and repeated errors in its log.
func taskSymptoms(ctx context.Context, t model.Task, workload executor.Status, logs *logscan.Scan,
	names taskview.Names) []pressure.Symptom {
	var limits []pressure.Symptom
	var reading panics.WaitGroup
	reading.Go(func() { limits = pressurekernel.Read(ctx, workload.PID, t) })
	logged := logs.Errors(ctx, t.ID)
	view := taskview.Running{Task: t, PID: workload.PID, Denied: logged.Denied}
	if workload.Image != nil {
		view.Suspects = workload.Image.Suspects.Mounts // the mounts that seemed faulty at its start
	}
	differences := view.Compare(names)
	reading.Wait()
	found := append(limits, differences...)
	if logged.Repeated != "" {
		found = append(found, pressure.Symptom{Kind: pressure.ErrorLine, Subject: logged.Repeated})
	}
	return found
}

// taskSockets returns the sockets of a process's sandbox without those of the resolver. ok is false if it has ended.
func taskSockets(pid int, ports []model.PortSpec) (out []*pb.TaskSocket, ok bool) {
	isTarget := map[uint16]bool{}
	for _, p := range ports {
		isTarget[p.Target] = true
	}
	for _, protocol := range []model.Protocol{model.TCP, model.UDP} {
		bound, ok := hostport.Listeners(pid, protocol)
		if !ok {
			return nil, false
		}
		others := 0
		for _, at := range bound {
			published := isTarget[at.Port()]
			if at.Addr() == dns.Address || !published && others == maxOtherSockets {
				continue
			}
			out = append(out, &pb.TaskSocket{Protocol: protocol.String(), Addr: at.String()})
			if !published {
				others++
			}
		}
	}
	return out, true
}

// NameServers probes the name servers of the host.
func (a *Agent) NameServers(ctx context.Context) doctor.NameServers {
	const ofHost = "" // in place of a task's id
	return a.parts.resolver.Probe(ctx, ofHost)
}

// Unreached returns the nodes to which the regular checks have found the data path broken.
func (a *Agent) Unreached() (nodes []model.NodeID) {
	for way := range a.paths.Lost() {
		nodes = append(nodes, way.Node)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// sessionDiagnosisInterval is the interval at which a node without a session looks for the cause.
const sessionDiagnosisInterval = 4 * time.Second

// publishSessionFault publishes by gossip why the node has no session, until ctx ends. The gossip calls such a row a
// complaint, and its value is a Finding of doctor.
func (a *Agent) publishSessionFault(ctx context.Context) error {
	var published *pb.Finding
	for {
		if !wake.Sleep(ctx, pulse.In(sessionDiagnosisInterval)) {
			return nil
		}
		var why *pb.Finding
		if a.session.Read().Manager == "" {
			panics.Collect(a.cfg.Logger, "diagnosing the session", func() { why = a.cfg.WhyNoSession(ctx) })
		}
		if value, err := proto.Marshal(why); err == nil && !proto.Equal(why, published) {
			a.parts.gossip.SetComplaint(value) // if why is nil, the empty value removes the row
			published = why
		}
	}
}

// Complaints returns the reasons why nodes have no session, as far as they publish them by gossip.
func (a *Agent) Complaints() (out []*pb.Finding) {
	for id, value := range a.parts.gossip.Complaints() {
		if why := new(pb.Finding); proto.Unmarshal(value, why) == nil {
			why.Id, out = string(id), append(out, why)
		}
	}
	return out
}
