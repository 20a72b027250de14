package compose

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/cli/parse"
	"github.com/swarmnet/swarmnet/internal/docker/dockerspec"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
)

// translate makes swarmnet's spec of a service from Docker's, and adds what Docker cannot say. Nothing is taken from
// the service as it runs, so a key that is removed from the files loses its effect.
func (b *builder) translate(s *Service, ports []port) {
	spec, notes, err := dockerspec.FromDocker(s.Docker, swarmnet.ServiceSpec{})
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
		s.Spec.Ports[i].HostIP = p.addr
	}
	s.Binds = b.binds(s)
	b.addAliases(s)
	b.chooseAddresses(s)
	b.onNodeNetworks(s)
	b.beyondDocker(&s.Spec.Task, s.node)
	b.extension(&s.Spec, s.node.get("x-swarmnet"))
	b.policies(s)
	b.checkLabels(s)
	for i, n := range s.node.get("volumes").all() {
		b.accept(n.Place, spec.Task.Mounts[i].Sample().Validate())
	}
	_, err = s.Spec.WithDockerSocket(swarmnet.ServiceSpec{}, swarmnet.DockerAPILevel)
	b.accept(s.At("deploy", "labels"), err)
	if b.faults == before {
		b.accept(s.Place, cmp.Or(limits.Service(s.Spec).Check(), s.Spec.Validate(), s.Spec.Task.ValidateResolver()))
	}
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

func (b *builder) beyondDocker(t *swarmnet.TaskSpec, n *node) {
	c := t.Container
	c.ShmSizeBytes = uint64(b.size(n.get("shm_size")))
	switch policy := n.get("pull_policy"); policy.str() {
	case "":
	case "missing", "if_not_present":
		c.PullChosen = true
	case "always":
		c.Pull = swarmnet.PullAlways
	case "never":
		c.Pull = swarmnet.PullNever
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

// extension reads the block x-swarmnet. Its keys are named like the flags of `service create`.
func (b *builder) extension(s *swarmnet.ServiceSpec, n *node) {
	s.KeepAddresses = b.truth(n.get("keep-addresses"))
	loss := &s.Task.NodeLoss
	if action := b.oneOf(n.get("on-node-loss"), "replace", "wait", "fence"); action != "" {
		loss.Action, _ = swarmnet.ParseNodeLossAction(action)
	}
	if loss.FenceAfter = orZero(b.duration(n.get("fence-after"))); loss.Action == swarmnet.NodeLossFence {
		loss.FenceAfter = cmp.Or(loss.FenceAfter, swarmnet.DefaultFenceAfter)
	}
	for _, name := range n.get("secret-env").names() {
		key := n.get("secret-env", name)
		ref := swarmnet.SecretRef{Name: b.use(swarmnet.KindSecret, key.text, key.Place), Env: name}
		s.Task.Secrets = append(s.Task.Secrets, ref)
	}
	b.portCheck(&s.Task, n.get("health-tcp"), false)
	b.portCheck(&s.Task, n.get("health-http"), true)
}

// portCheck sets a health check by TCP or HTTP. Its times are those under healthcheck.
func (b *builder) portCheck(t *swarmnet.TaskSpec, n *node, http bool) {
	if n == nil {
		return
	}
	text, path, hasPath := strings.Cut(n.text, "/")
	port, err := strconv.ParseUint(text, 10, 16)
	b.want(n, err == nil && port > 0 && (http || !hasPath), "a port, which for HTTP a /PATH may follow")
	if t.Health != nil {
		b.refuse(n.Place, "the service has another health check: keep one")
	}
	c := t.Container.Check
	h := swarmnet.HealthCheck{
		TCPPort: uint16(port), Interval: c.Interval, Timeout: c.Timeout, Retries: c.Retries,
		StartPeriod: c.StartPeriod, StartInterval: c.StartInterval,
	}.WithDefaults()
	if http {
		h.HTTPPath = "/" + path
	}
	t.Health, t.Container.Check = &h, swarmnet.ImageCheck{}
}
