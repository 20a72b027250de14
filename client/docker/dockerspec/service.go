package dockerspec

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/model"
)

func (r *reader) service(d swarm.ServiceSpec) model.ServiceSpec {
	s := model.DefaultServiceSpec()
	s.Name, s.Labels = d.Name, labels(d.Labels)
	r.mode(&s, d.Mode)
	r.task(&s.Task, d.TaskTemplate)
	if s.Mode.PerNode() {
		s.Task.Placement.Spread = nil
	}
	s.Networks = eachAt("TaskTemplate.Networks", d.TaskTemplate.Networks, r.network)
	if err := s.TakeNetworkMode(); err != nil {
		r.refuse("TaskTemplate.Networks", "%v", err)
	}
	endpoint := value(d.EndpointSpec)
	s.EndpointMode = named(r, "EndpointSpec.Mode", string(endpoint.Mode), model.ParseEndpointMode)
	s.Ports = eachAt("EndpointSpec.Ports", endpoint.Ports, r.port)
	r.rollout(&s.Update, "UpdateConfig", d.UpdateConfig)
	r.rollout(&s.Rollback, "RollbackConfig", d.RollbackConfig)
	return s
}

func (r *reader) mode(s *model.ServiceSpec, m swarm.ServiceMode) {
	given := []bool{m.Replicated != nil, m.Global != nil, m.ReplicatedJob != nil, m.GlobalJob != nil}
	switch {
	case len(slices.DeleteFunc(given, func(b bool) bool { return !b })) > 1:
		r.refuse("Mode", "a service has only one mode")
	case m.Replicated != nil:
		s.Replicas = number[uint32](r, "Mode.Replicated.Replicas", or(m.Replicated.Replicas, 1))
	case m.Global != nil:
		s.Mode, s.Replicas = model.Global, 0
	case m.GlobalJob != nil:
		s.Mode, s.Replicas = model.GlobalJob, 0
	case m.ReplicatedJob != nil:
		most := or(m.ReplicatedJob.MaxConcurrent, 1)
		total := or(m.ReplicatedJob.TotalCompletions, most)
		s.Mode, s.Replicas = model.ReplicatedJob, number[uint32](r, "Mode.ReplicatedJob.TotalCompletions", total)
		if most != total {
			s.MaxConcurrent = number[uint32](r, "Mode.ReplicatedJob.MaxConcurrent", most)
		}
	}
}

func (r *reader) port(field string, p swarm.PortConfig) model.PortSpec {
	return model.PortSpec{
		Name:      p.Name,
		Protocol:  named(r, field+".Protocol", string(p.Protocol), model.ParseProtocol),
		Target:    number[uint16](r, field+".TargetPort", p.TargetPort),
		Published: number[uint16](r, field+".PublishedPort", p.PublishedPort),
		Mode:      named(r, field+".PublishMode", string(p.PublishMode), model.ParsePublishMode),
	}
}

func (r *reader) rollout(c *model.UpdateConfig, field string, d *swarm.UpdateConfig) {
	if d == nil {
		return
	}
	c.Parallelism = number[uint32](r, field+".Parallelism", d.Parallelism)
	c.Delay, c.Monitor = d.Delay, cmp.Or(d.Monitor, c.Monitor)
	c.Order = named(r, field+".Order", string(d.Order), model.ParseUpdateOrder)
	c.FailureAction = named(r, field+".FailureAction", string(d.FailureAction), model.ParseFailureAction)
	// The way over the text keeps 0.1 from becoming 0.10000000149.
	c.MaxFailureRatio, _ = strconv.ParseFloat(strconv.FormatFloat(float64(d.MaxFailureRatio), 'g', -1, 32), 64)
}

func (r *reader) task(t *model.TaskSpec, d swarm.TaskSpec) {
	r.lacks(d.PluginSpec != nil, "TaskTemplate.PluginSpec", "services of plugins")
	r.lacks(d.NetworkAttachmentSpec != nil, "TaskTemplate.NetworkAttachmentSpec", "services of attachments")
	r.lacks(d.Runtime != "" && d.Runtime != swarm.RuntimeContainer, "TaskTemplate.Runtime",
		"runtime "+string(d.Runtime))
	r.container(t, value(d.ContainerSpec), value(d.LogDriver))
	t.Resources, t.Placement = r.resources(value(d.Resources)), r.placement(value(d.Placement))
	const field = "TaskTemplate.RestartPolicy."
	p := value(d.RestartPolicy)
	t.Restart = model.RestartPolicy{
		Condition:   named(r, field+"Condition", string(p.Condition), model.ParseRestartCondition),
		MaxAttempts: number[uint32](r, field+"MaxAttempts", value(p.MaxAttempts)),
		Delay:       or(p.Delay, t.Restart.Delay), Window: value(p.Window),
	}
	t.ForceUpdate, t.Templates = d.ForceUpdate, t.UsesTemplates()
}

func (r *reader) resources(d swarm.ResourceRequirements) model.TaskResources {
	const field = "TaskTemplate.Resources."
	limit, reserved := value(d.Limits), value(d.Reservations)
	r.lacks(len(reserved.GenericResources) > 0, field+"Reservations.GenericResources",
		"generic resources: use a label of the nodes, a constraint and a device")
	r.passes(value(d.SwapBytes) != 0, field+"SwapBytes", "an amount of swap")
	r.passes(or(d.MemorySwappiness, -1) != -1, field+"MemorySwappiness", "swappiness")
	return model.TaskResources{
		Limits: model.Limits{
			NanoCPUs:    number[uint64](r, field+"Limits.NanoCPUs", limit.NanoCPUs),
			MemoryBytes: number[uint64](r, field+"Limits.MemoryBytes", limit.MemoryBytes),
			Pids:        model.PidsLimit(limit.Pids),
		},
		Reservations: model.Resources{
			NanoCPUs:    number[uint64](r, field+"Reservations.NanoCPUs", reserved.NanoCPUs),
			MemoryBytes: number[uint64](r, field+"Reservations.MemoryBytes", reserved.MemoryBytes),
		},
	}
}

func (r *reader) placement(d swarm.Placement) model.Placement {
	const field = "TaskTemplate.Placement."
	p := model.Placement{MaxPerNode: number[uint32](r, field+"MaxReplicas", d.MaxReplicas)}
	p.Constraints = eachAt(field+"Constraints", d.Constraints, func(field, text string) string {
		c, err := model.ParseConstraint(text)
		r.check(field, err)
		return c.String()
	})
	keys := eachAt(field+"Preferences", d.Preferences, func(field string, d swarm.PlacementPreference) string {
		return named(r, field, value(d.Spread).SpreadDescriptor, model.SpreadKey)
	})
	p.Spread = texts(slices.DeleteFunc(keys, func(key string) bool { return key == "" }))
	for _, on := range d.Platforms {
		// An index lists attestations as the platform unknown, and each variant of a processor.
		if name := on.OS + "/" + on.Architecture; on.OS != "unknown" && !slices.Contains(p.Platforms, name) {
			p.Platforms = append(p.Platforms, name)
		}
	}
	slices.Sort(p.Platforms)
	return p
}
