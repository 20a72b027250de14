package stackscope

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/storage/writers"
	"github.com/swarmnet/swarmnet/model"
)

// LabelStack names the stack by which clients list and remove an object.
const LabelStack = "com.docker.stack.namespace"

// harmlessLabels are those of swarmnet and Docker that concern only their own object.
var harmlessLabels = []string{
	ownlabels.Built, ownlabels.Compose, ownlabels.BindNode, ownlabels.RelativeBinds, ownlabels.SharedBinds,
	ownlabels.PerNodeVolumes, ownlabels.VolumeFiles, writers.Label, model.AnonymousVolumeLabel, "com.docker.stack.image",
}

func (s subject) checkLabels(labels map[string]string) error {
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		if err := s.checkLabel(label, labels[label]); err != nil {
			return err
		}
	}
	return nil
}

func (s subject) checkLabel(label, value string) error {
	folded := strings.ToLower(label) // as Traefik reads it
	switch {
	case label == LabelStack && value != s.stack():
		return fmt.Errorf("%s %s belongs to stack %s by its name, so the certificate %s cannot put it into stack %.80s",
			s.kind, s.name, s.stack(), s.Name, value)
	case label == LabelStack, slices.Contains(harmlessLabels, label):
		return nil
	case strings.HasPrefix(folded, "swarmnet."), strings.HasPrefix(folded, "com.docker."):
		return s.refuse("have the label " + label)
	}
	for _, proxy := range model.ProxyLabels() {
		if strings.HasPrefix(folded, proxy) {
			return s.require(model.GrantLabel.Of(proxy), "have the label "+label)
		}
	}
	return nil
}
