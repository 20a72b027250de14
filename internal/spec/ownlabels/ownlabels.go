// Package ownlabels knows swarmnet's extensions of a service, and the labels that begin with "swarmnet.". It finds
// labels that have no effect.
package ownlabels

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/storage/writers"
	"github.com/swarmnet/swarmnet/internal/util/spelling"
	"github.com/swarmnet/swarmnet/model"
)

// BindNode is the label in which a deploy of feature level 11 records the node that it has chosen for a service's binds.
const BindNode = "swarmnet.bind-node"

// RelativeBinds is "true" if a service must follow bind mounts although it keeps no data in them. They have relative
// paths, so its file was written for one machine.
const RelativeBinds = "swarmnet.relative-binds"

// SharedBinds is "true" if a service's writable binds are on shared storage, or hold no data.
const SharedBinds = "swarmnet.shared-binds"

// Compose is "true" if the last deploy of a service had --compose.
const Compose = "swarmnet.compose"

// AsCompose reports whether a service has the label Compose.
func AsCompose(s model.ServiceSpec) bool { return s.Labels[Compose] != "" }

// PerNodeVolumes is "true" if the replicas of a service are meant to have different files on each node.
const PerNodeVolumes = "swarmnet.per-node-volumes"

// VolumeFiles is a label of a service's containers. It says whose files their anonymous volumes have, instead of merging
// the changes of the image with those of the tasks.
const VolumeFiles = "swarmnet.volume-files"

// These are the values of VolumeFiles.
const (
	FilesOfImage  = "image"
	FilesOfVolume = "volume"
)

const (
	prefix       = "swarmnet."
	serviceLabel = "swarmnet.service"
	taskLabel    = "swarmnet.task"
)

// Place is a kind of object with labels.
type Place string

const (
	Service   Place = "a service"
	Tasks     Place = "the containers of a service"
	Container Place = "a standalone container"
	Network   Place = "a network"
	Volume    Place = "a volume"
)

func (p Place) effective() []string {
	switch p {
	case Service:
		return []string{model.LabelDockerSocket, BindNode, RelativeBinds, Built, SharedBinds, Compose, PerNodeVolumes}
	case Tasks:
		return []string{model.LabelDockerSocket, writers.Label, VolumeFiles}
	case Volume:
		return []string{writers.Label}
	case Container:
		return []string{serviceLabel, taskLabel, writers.Label}
	}
	return nil
}

// Warnings returns a warning for each label that seems to be meant for swarmnet, but has no effect in this place.
func (p Place) Warnings(labels map[string]string) (warnings []string) {
	for label := range labels {
		ours := strings.HasPrefix(strings.TrimPrefix(strings.ToLower(label), "x-"), prefix)
		if ours && !slices.Contains(p.effective(), label) {
			warnings = append(warnings, p.warning(label))
		}
	}
	slices.Sort(warnings)
	return warnings
}

// Check refuses a label that seems to be meant for swarmnet, but would have no effect in this place. It accepts those
// that the object has already.
func (p Place) Check(labels, stored map[string]string) error {
	added := maps.Clone(labels)
	maps.DeleteFunc(added, func(label, value string) bool {
		old, ok := stored[label]
		return ok && old == value
	})
	if found := p.Warnings(added); len(found) > 0 {
		return errors.New(found[0])
	}
	return nil
}

// CheckService is Check for the labels of a service, of its tasks and of their volumes. old is its stored spec.
func CheckService(s, old model.ServiceSpec) error {
	files, isSet := s.Task.Labels[VolumeFiles]
	if isSet && files != FilesOfImage && files != FilesOfVolume {
		return fmt.Errorf("label %s cannot be %q: expected %s or %s", VolumeFiles, files, FilesOfImage, FilesOfVolume)
	}
	return cmp.Or(Service.Check(s.Labels, old.Labels), Tasks.Check(s.Task.Labels, old.Task.Labels),
		Volume.Check(volumeLabels(s.Task), volumeLabels(old.Task)))
}

func volumeLabels(t model.TaskSpec) map[string]string {
	all := map[string]string{}
	for _, m := range t.Mounts {
		if m.Volume != nil {
			maps.Copy(all, m.Volume.Labels)
		}
	}
	return all
}

func (p Place) warning(label string) string {
	known := slices.Concat(Settings(), Service.effective(), Container.effective(), []string{VolumeFiles})
	switch {
	case !slices.Contains(known, label):
		return fmt.Sprintf("label %q is unknown and has no effect%s", label, spelling.Hint(label, known))
	case label == writers.Label:
		return fmt.Sprintf("label %s has no effect on %s: it is for volumes and containers", label, p)
	case label == VolumeFiles:
		return fmt.Sprintf("label %s has no effect on %s: it is for the containers of a service (labels)", label, p)
	case slices.Contains(Container.effective(), label):
		return fmt.Sprintf("label %s has no effect on %s: it is for standalone containers", label, p)
	case p == Service:
		return fmt.Sprintf("label %s is stored as a plain label and has no effect: "+
			"use `swarmnet service update` with %s and --label-rm %[1]s", label, Flag(label))
	}
	return fmt.Sprintf("label %s has no effect on %s: it belongs among a service's own labels (deploy.labels)",
		label, p)
}

// OfService returns the warnings for the labels that an earlier release has stored for a service, its tasks or their volumes.
func OfService(s model.ServiceSpec) []string {
	warnings := slices.Concat(Service.Warnings(s.Labels), Tasks.Warnings(s.Task.Labels),
		Volume.Warnings(volumeLabels(s.Task)))
	for i, text := range warnings {
		warnings[i] = "service " + s.Name + ": " + text
	}
	return warnings
}
