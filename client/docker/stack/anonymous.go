package stack

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Anonymous volumes get names, so that they outlive their tasks. Their nodes report whether they have data.

func covered(mounts []model.Mount, target string) bool {
	return slices.ContainsFunc(mounts, func(m model.Mount) bool { return binds.Within(target, m.Target) })
}

// naming is the result of naming the anonymous volumes of a service and of its image.
type naming struct {
	mounts []model.Mount
	// running is set if the deployed service has tasks. doomed are the volumes that these have without a name, and
	// that end with them.
	running bool
	doomed  []model.Mount
}

// newNaming names the volumes for the mounts that a file lists. old and image may be nil.
func newNaming(spec model.ServiceSpec, listed []model.Mount, old *model.ServiceSpec, image *pb.VolumeNames) naming {
	n := naming{mounts: slices.Clone(listed), running: old != nil && (old.Replicas > 0 || spec.Mode.PerNode())}
	for _, target := range imageTargets(old, image) {
		if !covered(n.mounts, target) {
			n.mounts = append(n.mounts, model.Mount{Type: model.MountVolume, Target: target})
		}
	}
	for i, m := range n.mounts {
		if !m.Unnamed() || (m.Volume != nil && m.Volume.Device != "") {
			continue
		}
		options := model.VolumeOptions{Labels: map[string]string{compose.LabelStack: Of(spec.Labels)}}
		if m.Volume != nil {
			maps.Copy(options.Labels, m.Volume.Labels)
		}
		n.mounts[i].Source = spec.AnonymousVolumeName(m.Target)
		n.mounts[i].Volume = &options
		if n.running && endsWithTask(*old, m.Target, image) {
			n.doomed = append(n.doomed, m)
		}
	}
	return n
}

const unreadImageWarning = "cannot read the image, so the data in a VOLUME of it may end with its task: " +
	"list such paths under volumes, or pull the image on a node before the deploy"

// lossWarning says what happens to the data of the doomed volumes, or returns "". kept means that the tasks stay.
func (n naming) lossWarning(service string, kept bool) string {
	var paths []string
	for _, m := range n.doomed {
		if !m.Scratch() {
			paths = append(paths, m.Target)
		}
	}
	switch {
	case paths == nil:
		return ""
	case kept:
		return fmt.Sprintf("the data in %s still ends with its task, so the tasks are left as they are: save it with "+
			"`swarmnet cp`, run `swarmnet service rm %s`, and deploy again", strings.Join(paths, ", "), service)
	}
	return "this update deletes the data in " + strings.Join(paths, ", ") + " with the old tasks: from now on it is kept"
}

// NameVolumes names the anonymous volumes of a service that Docker's client deploys, and returns the lines to print. It
// leaves a spec alone that replaces no running task. listed are the mounts of the file. old and image may be nil.
func NameVolumes(spec *model.ServiceSpec, listed []model.Mount, old *model.ServiceSpec, image *pb.VolumeNames) []string {
	n := newNaming(*spec, listed, old, image)
	kept := n.running && !replacesTasks(*old, *spec)
	if !kept {
		spec.Task.Mounts = n.mounts
	}
	lines := []string{n.lossWarning(spec.Name, kept)}
	if image == nil {
		lines = append(lines, unreadImageWarning)
	}
	if old == nil {
		lines = append(lines, holdNote(*spec))
	}
	return only(lines, func(line string) bool { return line != "" })
}

// nameVolumes names the anonymous volumes of a service and of its image, unless that alone would delete their data.
func (p *Plan) nameVolumes(s *service, writtenImage string) {
	var old *model.ServiceSpec
	if s.old != nil {
		old = &s.old.Spec
	}
	image := s.imageVolumes
	if source := p.specWithImage(s, s.Spec.Task.Image()); image == nil && source != nil && source != old {
		image = &pb.VolumeNames{Names: imageTargets(source, nil)}
	}
	n := newNaming(s.Spec, s.Spec.Task.Mounts, old, image)
	awaitsBuild := p.options.Builds.Digests == nil && p.options.Builds.find(writtenImage) != nil // as in a dry run
	if s.imageVolumes == nil && !awaitsBuild {
		p.warn(s.At("image"), unreadImageWarning)
	}
	mayLose := n.doomed != nil || (n.running && image == nil)
	kept := mayLose && !replacesTasks(*old, s.Spec)
	if !kept {
		s.Spec.Task.Mounts = n.mounts
	}
	if text := n.lossWarning(s.Spec.Name, kept); text != "" {
		p.warn(s.At("volumes"), "%s", text)
	}
	if text := holdNote(s.Spec); text != "" && old == nil {
		p.decide(s.At("volumes"), "%s", text)
	}
}

// holdNote names the undeclared paths whose data can hold a service on a node, or returns "".
func holdNote(s model.ServiceSpec) string {
	if binds.AsksForFailover(s.Task) || s.Mode != model.Replicated {
		return ""
	}
	var paths []string
	for _, m := range s.Task.Mounts {
		isDataBind := m.Type == model.MountBind && !binds.OfSystem(m.Source) && !binds.Shared(s)
		if (m.Anonymous() || isDataBind) && !m.ReadOnly && !m.Scratch() {
			paths = append(paths, m.Target)
		}
	}
	if paths == nil {
		return ""
	}
	return fmt.Sprintf("a task of %s stays on its node once it has data in %s", s.Name, strings.Join(paths, " or "))
}

// tellOfOldVolumes warns if a service gets the data that a removed one has left in an anonymous volume.
func (p *Plan) tellOfOldVolumes(s *service, filled func() []*pb.ClusterVolume) {
	for _, m := range s.Spec.Task.Mounts {
		mounted := func(was model.Mount) bool { return was.Source == m.Source }
		isNew := s.old == nil || !slices.ContainsFunc(s.old.Spec.Task.Mounts, mounted)
		if !isNew || !m.Anonymous() || m.Scratch() {
			continue
		}
		old := only(filled(), func(v *pb.ClusterVolume) bool {
			_, isOwn := volumename.AnonymousIn(model.TaskSpec{Mounts: []model.Mount{m}}, nameOf(v))
			return isOwn && !v.GetCopy().GetReport().GetPristine()
		})
		if len(old) > 0 {
			p.warn(s.At("volumes"), "the data that an earlier service has left in %s returns: to start afresh, remove "+
				"the service and run `swarmnet --node %s volume rm %s`, or delete all data with "+
				"`swarmnet stack rm --volumes %s`", m.Target, old[0].GetNodeName(), nameOf(old[0]), p.stack.Name)
		}
	}
}

// imageTargets returns the paths of an image's volumes. If they are unknown, those of the last deploy count.
func imageTargets(old *model.ServiceSpec, image *pb.VolumeNames) (targets []string) {
	if image != nil || old == nil {
		return image.GetNames()
	}
	for _, m := range old.Task.Mounts {
		if m.Anonymous() {
			targets = append(targets, m.Target)
		}
	}
	return targets
}

// endsWithTask reports whether a deployed service has a volume without a name at a target.
func endsWithTask(old model.ServiceSpec, target string, image *pb.VolumeNames) bool {
	was := old.Task.Mounts
	listed := slices.ContainsFunc(was, func(m model.Mount) bool { return m.Unnamed() && m.Target == target })
	ofImage := image == nil || slices.Contains(image.GetNames(), target)
	return listed || (ofImage && !covered(was, target))
}
