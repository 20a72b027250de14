package compose

import (
	"maps"
	"strings"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
)

// checkLabels reports the labels of a service that are meant for swarmnet, but have no effect.
func (b *builder) checkLabels(s *Service) {
	ofTasks := maps.Clone(s.Spec.Task.Labels)
	for _, label := range ownlabels.Settings() {
		_, misplaced := ofTasks[label]
		tolerated := label == swarmnet.LabelAllowFrom // earlier releases accept it
		if misplaced && !tolerated {
			b.refuse(s.At("labels"), "label %s belongs under deploy.labels", label)
			delete(ofTasks, label)
		}
	}
	b.checkTraefik(s)
	b.warnOfLabels(s.At("labels"), ownlabels.Tasks, ofTasks)
	b.warnOfLabels(s.At("deploy", "labels"), ownlabels.Service, s.Spec.Labels)
	for _, m := range s.Spec.Task.Mounts {
		if m.Volume != nil {
			b.warnOfLabels(s.At("volumes"), ownlabels.Volume, m.Volume.Labels)
		}
	}
}

func (b *builder) warnOfLabels(at Place, on ownlabels.Place, labels map[string]string) {
	for _, text := range on.Warnings(labels) {
		b.warn(at, "%s", text)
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
