package ownlabels

import (
	"maps"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Built is the digest that `stack deploy --build` has given to a service.
const Built = "swarmnet.built"

// RunsOwnBuild reports whether a service still has the image that its stack has built.
func RunsOwnBuild(s model.ServiceSpec) bool {
	return strings.HasSuffix(s.Task.Image(), "@"+s.Labels[Built])
}

// KeepBuilt gives the label Built of a service to its next spec, if that has the same image.
func KeepBuilt(next *model.ServiceSpec, old model.ServiceSpec) {
	if RunsOwnBuild(old) && next.Task.Image() == old.Task.Image() {
		MarkBuilt(next)
	}
}

// MarkBuilt records that the stack of a service has built its image, which has a digest.
func MarkBuilt(s *model.ServiceSpec) {
	_, digest, _ := strings.Cut(s.Task.Image(), "@")
	labels := map[string]string{}
	maps.Copy(labels, s.Labels)
	labels[Built] = digest
	s.Labels = labels
}
