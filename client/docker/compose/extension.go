package compose

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/model"
)

// extensionKeys returns the keys of the block x-swarmnet.
func extensionKeys() (keys []key) {
	for _, e := range ownlabels.Extensions() {
		switch e.Key {
		case "allow-from", "allow-to", "prefer":
			keys = append(keys, shaped(texts, e.Key)...)
		case "secret-env":
			keys = append(keys, shaped(pairs, e.Key)...)
		default:
			keys = append(keys, plain(e.Key)...)
		}
	}
	return keys
}

// labelledExtensions reads the keys under x-swarmnet that also have a label. The spec already has the labels' values.
func (b *builder) labelledExtensions(s *Service) {
	s.Spec.AllowFrom = b.sources(s.Spec.AllowFrom)
	for _, e := range ownlabels.Extensions() {
		n := s.node.get("x-swarmnet", e.Key)
		if n == nil || e.Label == "" {
			continue
		}
		byLabel := s.Spec
		b.setExtension(&s.Spec, e.Label, n)
		label := s.node.get("deploy", "labels", e.Label)
		if label != nil && !dockerspec.SameSetting(e.Label, byLabel, s.Spec) {
			b.refuse(label.Place, "x-%s has another value: keep one of them", e.Label)
		}
	}
}

// setExtension sets the field behind a label to the value of its key.
func (b *builder) setExtension(s *model.ServiceSpec, label string, n *node) {
	switch empty := len(n.items) == 0 && n.text == ""; {
	case label == model.LabelAllowFrom && empty:
		b.refuse(n.Place, "an empty list is ambiguous: write any, or name the service itself to allow nobody else")
	case label == model.LabelAllowFrom && slices.Equal(n.strs(), []string{"any"}) && b.root.get("services", "any") == nil:
		s.AllowFrom = nil
	case label == model.LabelAllowFrom:
		s.AllowFrom = b.sources(n.strs())
	case label == model.LabelAllowTo && empty:
		b.refuse(n.Place, "an empty list is ambiguous: write none or any")
	default:
		b.accept(n.Place, dockerspec.Set(s, label, cmp.Or(strings.Join(n.strs(), ","), n.text)))
	}
}

// sources replaces the keys of this stack's services by their names.
func (b *builder) sources(list []string) (out []string) {
	for _, source := range list {
		if b.root.get("services", source) != nil {
			source = b.serviceName(source)
		}
		out = append(out, source)
	}
	return out
}

// extension reads the keys under x-swarmnet that have no label.
func (b *builder) extension(s *model.ServiceSpec, n *node) {
	s.KeepAddresses = b.truth(n.get("keep-addresses"))
	s.Task.ReportUnhealthy = b.oneOf(n.get("on-unhealthy"), "replace", "report") == "report"
	loss := &s.Task.NodeLoss
	if action := b.oneOf(n.get("on-node-loss"), "replace", "wait", "fence"); action != "" {
		loss.Action, _ = model.ParseNodeLossAction(action)
	}
	loss.FenceAfter = orZero(b.duration(n.get("fence-after")))
	if loss.Action == model.NodeLossFence {
		loss.FenceAfter = cmp.Or(loss.FenceAfter, model.DefaultFenceAfter)
	}
	for _, name := range n.get("secret-env").names() {
		key := n.get("secret-env", name)
		ref := model.SecretRef{Name: b.use(model.KindSecret, key.text, key.Place), Env: name}
		s.Task.Secrets = append(s.Task.Secrets, ref)
	}
	b.portCheck(&s.Task, n.get("health-tcp"), false)
	b.portCheck(&s.Task, n.get("health-http"), true)
}

// portCheck sets a health check by TCP or HTTP. Its times are those under healthcheck.
func (b *builder) portCheck(t *model.TaskSpec, n *node, http bool) {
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
	h := model.HealthCheck{
		TCPPort: uint16(port), Interval: c.Interval, Timeout: c.Timeout, Retries: c.Retries,
		StartPeriod: c.StartPeriod, StartInterval: c.StartInterval,
	}.WithDefaults()
	if http {
		h.HTTPPath = "/" + path
	}
	t.Health, t.Container.Check = &h, model.ImageCheck{}
}
