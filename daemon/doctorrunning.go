package daemon

import (
	"context"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/engine/docker"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
)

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
		o.Spared, o.Leftovers = a.Spared(), a.Leftovers()
	}
	add := func(kind, name string) { o.Names[kind] = append(o.Names[kind], name) }
	own := s.d.local.Read()
	for _, n := range own.Networks {
		add("networks", n.Spec.Name)
	}
	for _, sb := range own.Sandboxes {
		add("sandboxes", sb.Spec.Name)
	}
	if mgr, err := s.d.manager(); err == nil {
		o.Waiting = orchestrator.Waiting(mgr.View())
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
