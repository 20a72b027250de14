package daemon

import (
	"context"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/client/plugins/docker"
	"github.com/swarmnet/swarmnet/doctor"
	doctorkernel "github.com/swarmnet/swarmnet/doctor/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/cdi"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (s *localServer) Doctor(ctx context.Context, _ *pb.DoctorRequest) (*pb.DoctorResponse, error) {
	if m, a := s.d.memberAndAgent(); m != nil && a != nil { // it may have joined a moment ago
		a.AwaitPass(ctx)
	}
	resp := &pb.DoctorResponse{}
	ofHost := Doctor(ctx, s.d.cfg, calledByDaemon, s.runningFacts())
	for _, f := range slices.Concat(ofHost, s.d.daemonFindings()) {
		resp.Findings = append(resp.Findings, findingToProto(f))
	}
	return resp, nil
}

// daemonFindings returns the findings that come from the daemon's own state, without probing the host.
func (d *daemon) daemonFindings() []doctor.Finding {
	return slices.Concat(d.auditFindings(), d.standaloneFindings(time.Now()))
}

func (s *localServer) runningFacts() RunningFacts {
	running := RunningFacts{Balancer: s.d.balancing, FirewallOff: s.d.cfg.HostFirewall == FirewallOff}
	running.features = s.d.featureTests
	running.containers = s.d.containers
	s.d.mu.Lock()
	a := s.d.agent
	s.d.mu.Unlock()
	if a != nil {
		// These are the ports that it cannot publish, the parts that it cannot apply, and its refused DNS queries.
		running.Degraded, running.Failing, running.Refused = a.Degraded(), a.Failures(), a.RefusedQueries()
		running.nameServers, running.published, running.gate = a.NameServers, a.Published(), a.GateStatus()
		running.pids = a.PIDs()
		if s.d.currentMember() != nil { // doctor uses this field for the checks that only apply to a cluster's node
			running.agent = a
		}
	}
	running.Objects, running.docker = s.objectFacts(a), s.dockerFacts
	if m := s.d.currentMember(); m != nil {
		if err := m.managerError(); err != nil {
			running.ManagerErr, running.ManagerCure = err.Error(), m.managerRemedy()
		}
	}
	if mgr, err := s.d.manager(); err == nil {
		running.Networks, running.Nodes = slices.Collect(mgr.View().Networks()), slices.Collect(mgr.View().Nodes())
	}
	st := s.d.local.Read()
	running.bridges = bridgeFacts(st, st.SortedNetworks()...)
	for _, n := range st.Networks {
		running.IPv6 = running.IPv6 || n.Spec.IPv6
	}
	return running
}

// observeConcurrently makes the observations that may block, all at the same time. They are either for `swarmnet
// doctor`, or for a health report that a manager has asked for with r.reportRequest.
func (r RunningFacts) observeConcurrently(ctx context.Context, cfg Config, observeCfg doctorkernel.Config,
	inDaemon bool) doctor.Facts {
	// Of all nodes that send a health report, only the asking manager's own (GetOwn) checks the whole cluster.
	checksCluster := r.reportRequest == nil || r.reportRequest.GetOwn()
	if r.reportRequest != nil && r.agent != nil {
		observeCfg = limitProbesForReport(observeCfg, r.reportRequest, r.agent.Unreached())
		observeCfg.ARP = r.agent.ARPBudget() // the host's rate limit for ARP probes
		// Light reuses the tests of kernel features from the daemon's start. That is not enough if an essential feature
		// (one without a Restriction) was missing then, because its module may have been loaded since.
		isMissing := func(f doctor.Feature) bool { return f.Err != "" && f.Restriction == "" }
		observeCfg.Light = observeCfg.Light && !slices.ContainsFunc(r.features, isMissing)
	}
	var wg panics.WaitGroup
	var more doctor.Facts
	if inDaemon {
		wg.Go(func() {
			more.Containerd = cfg.containerdFacts(ctx, r.containers)
			more.Containerd.Needed = r.agent != nil && r.agent.NeedsContainerd()
		})
	}
	if r.docker != nil {
		wg.Go(func() { more.Docker = r.docker(ctx) })
	}
	if r.nameServers != nil {
		wg.Go(func() { more.NameServers = r.nameServers(ctx) })
	}
	if checksCluster && r.agent != nil {
		wg.Go(func() { more.Floating = r.agent.FloatingFacts(ctx) })
	}
	f := doctorkernel.Observe(ctx, observeCfg)
	wg.Wait()
	if observeCfg.Light {
		f.Features = r.features
	}
	f.Containerd, f.NameServers, f.Floating, f.Docker = more.Containerd, more.NameServers, more.Floating, more.Docker
	f.Devices = doctor.Devices{Names: cdi.Host().Names(), Faults: cdi.Host().Faults()}
	return f
}

// dockerFacts returns doctor's input about Docker's engine, or nil.
func (s *localServer) dockerFacts(ctx context.Context) *doctor.Docker {
	if s.d.cfg.DockerSocket == dockerOff {
		return nil
	}
	n := &dockerNode{localServer: s}
	return docker.Observe(ctx, docker.Config{Socket: s.d.cfg.DockerSocket, PluginDir: docker.PluginDir, Node: n})
}

// objectFacts returns doctor's input about networks, services and sandboxes. a may be nil.
func (s *localServer) objectFacts(a *agent.Agent) doctor.Objects {
	o := doctor.Objects{Names: map[string][]string{}}
	if a != nil {
		// Spared are the published ports that another program has bound on a loopback address, and keeps there.
		// Leftovers are the attachments that CNI plugins have failed to remove.
		o.Spared, o.Private, o.Leftovers = a.Spared(), a.PrivateRanges(), a.Leftovers()
	}
	add := func(kind, name string) { o.Names[kind] = append(o.Names[kind], name) }
	st := s.d.local.Read()
	for _, n := range st.Networks {
		add("networks", n.Spec.Name)
	}
	for _, sb := range st.Sandboxes {
		add("containers", sb.Spec.Name)
	}
	if mgr, err := s.d.manager(); err == nil {
		o.Slots = orchestrator.WaitingSlots(mgr.View())
		for n := range mgr.View().Networks() {
			add("networks", n.Spec.Name)
		}
		for v := range mgr.View().Services() {
			if !v.Removing {
				add("services", v.Spec.Name)
			}
		}
	}
	return o
}
