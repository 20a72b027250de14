package compose

import (
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
)

// checkLabels refuses the labels of a service that are meant for swarmnet, but would have no effect.
func (b *builder) checkLabels(s *Service) {
	b.checkTraefik(s)
	b.refuseLabels(s.At("labels"), ownlabels.Tasks, s.Spec.Task.Labels)
	b.refuseLabels(s.At("deploy", "labels"), ownlabels.Service, s.Spec.Labels)
	for _, m := range s.Spec.Task.Mounts {
		if m.Volume != nil {
			b.refuseLabels(s.At("volumes"), ownlabels.Volume, m.Volume.Labels)
		}
	}
}

func (b *builder) refuseLabels(at Place, on ownlabels.Place, labels map[string]string) {
	for _, text := range on.Warnings(labels) {
		b.refuse(at, "%s", text)
	}
}

// checkTraefik warns of labels that work on Compose's single host, but not in a cluster.
func (b *builder) checkTraefik(s *Service) {
	if b.Compose && routedByTraefik(s.Spec.Task.Labels) && !routedByTraefik(s.Spec.Labels) {
		b.warn(s.At("labels"), "Traefik sees the labels of containers only on its own node: move them to "+
			"deploy.labels, with a loadbalancer.server.port, and run Traefik on a manager with --providers.swarm")
	}
}

func routedByTraefik(labels map[string]string) bool {
	for key := range labels {
		if strings.HasPrefix(key, "traefik.") {
			return labels["traefik.enable"] != "false"
		}
	}
	return false
}
