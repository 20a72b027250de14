package compose

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/model"
)

// translate makes swarmnet's spec of a service from Docker's, and adds what Docker cannot say. Nothing is taken from
// the service as it runs, so a key that is removed from the files loses its effect, unless the plan keeps a protection.
func (b *builder) translate(s *Service, ports []port) {
	spec, notes, err := dockerspec.FromDocker(s.Docker, model.ServiceSpec{})
	for _, note := range notes {
		b.warn(s.origin(note.Field), "%s", note.Text)
	}
	if err != nil {
		refusal := &dockerspec.Note{Text: err.Error()}
		errors.As(err, &refusal)
		b.refuse(s.origin(refusal.Field), "%s", refusal.Text)
		return
	}
	s.Spec = spec
	before := b.faults
	for i, p := range ports {
		s.Spec.Ports[i] = s.Spec.Ports[i].At(p.addr)
		s.Spec.Ports[i].PrefixLen = p.prefixLen
	}
	s.Binds = b.binds(s)
	b.addAliases(s)
	b.chooseAddresses(s)
	b.onNodeNetworks(s)
	b.beyondDocker(&s.Spec.Task, s.node)
	b.extension(&s.Spec, s.node.get("x-swarmnet"))
	b.labelledExtensions(s)
	s.Spelled = spelledProtections(s.node)
	b.checkLabels(s)
	for i, n := range s.node.get("volumes").all() {
		b.accept(n.Place, spec.Task.Mounts[i].Sample().Validate())
	}
	_, err = s.Spec.WithDockerSocket(model.ServiceSpec{})
	b.accept(s.At("deploy", "labels"), err)
	if b.faults == before {
		b.accept(s.Place, cmp.Or(limits.Service(s.Spec).Check(), s.Spec.Validate(), s.Spec.Task.ValidateResolver()))
	}
}

func spelledProtections(service *node) (spelled protections.Kind) {
	says := func(kind protections.Kind, nodes ...*node) {
		if cmp.Or(nodes...) != nil {
			spelled |= kind
		}
	}
	own, labels := service.get("x-swarmnet"), service.get("deploy", "labels")
	says(protections.AllowFrom, own.get("allow-from"), labels.get(model.LabelAllowFrom))
	says(protections.AllowTo, own.get("allow-to"), labels.get(model.LabelAllowTo))
	says(protections.NetworkMode, own.get("network-mode"), service.get("networks", hostNetworkKey))
	return spelled
}

// origin returns the place of the key from which a field of Docker's spec comes.
func (s Service) origin(field string) Place {
	const origins = `Image:image StopSignal:stop_signal Hosts:extra_hosts Mounts:volumes Isolation:isolation
		Secrets:secrets Configs:configs Healthcheck:healthcheck LogDriver:logging Ports:ports Networks:networks
		Constraints:deploy.placement.constraints Preferences:deploy.placement.preferences
		EndpointSpec:deploy.endpoint_mode Labels:deploy.labels`
	for _, part := range slices.Backward(strings.Split(field, ".")) {
		name, index, indexed := strings.Cut(strings.TrimSuffix(part, "]"), "[")
		for pair := range strings.FieldsSeq(origins) {
			keys, ok := strings.CutPrefix(pair, name+":")
			if !ok {
				continue
			}
			path := strings.Split(keys, ".")
			inOrder := !slices.Contains([]string{"Secrets", "Configs", "Ports"}, name)
			items := s.node.get(path...).all()
			if i, _ := strconv.Atoi(index); indexed && inOrder && i < len(items) {
				return items[i].Place
			}
			return s.At(path...)
		}
	}
	return s.Place
}

func (b *builder) beyondDocker(t *model.TaskSpec, n *node) {
	c := t.Container
	c.ShmSizeBytes = uint64(b.size(n.get("shm_size")))
	switch policy := n.get("pull_policy"); policy.str() {
	case "":
	case "missing", "if_not_present":
		c.PullChosen = true
	case "always":
		c.Pull = model.PullAlways
	case "never":
		c.Pull = model.PullNever
	default:
		if policy.text != "build" || n.get("build") == nil {
			b.warn(policy.Place, "ignored: always, missing and never are possible")
		}
	}
	for _, item := range n.get("tmpfs").all() {
		if m, err := parse.Tmpfs(item.text); b.accept(item.Place, err) {
			t.Mounts = append(t.Mounts, m)
		}
	}
	b.devices(t, n)
	b.hostAccess(t, n)
}
