package compose

import (
	"maps"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/ownlabels"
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
