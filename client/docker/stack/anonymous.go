package stack

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Anonymous volumes get names, so that the managers' rules for named volumes cover them.

// volumeName returns the name of the anonymous volume at a target. It must never change, because it finds the data.
func volumeName(s model.ServiceSpec, target string) string {
	name := fmt.Sprintf("%s_%.4x", s.Name, sha256.Sum256([]byte(target)))
	if s.Mode.PerNode() {
		return name
	}
	return name + "_{{.Task.Slot}}"
}

// KeepVolumes returns the mounts of next with the anonymous volumes that a deploy has named in old. Docker's client
// sends them without names, or leaves them to the image.
func KeepVolumes(old, next model.ServiceSpec) []model.Mount {
	mounts := slices.Clone(next.Task.Mounts)
	for _, m := range old.Task.Mounts {
		if m.Source != volumeName(old, m.Target) {
			continue
		}
		isAnonymous := func(n model.Mount) bool { return n.Unnamed() && n.Target == m.Target }
		if i := slices.IndexFunc(mounts, isAnonymous); i >= 0 {
			mounts[i].Source, mounts[i].Volume = m.Source, m.Volume
		} else if !covered(next.Task.Mounts, m.Target) {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// imageVolumes returns the volumes that each image declares, or nil for one that cannot be read.
func (p *Plan) imageVolumes(ctx context.Context) map[string]*pb.VolumeNames {
	containers := map[string]*model.Container{}
	for _, s := range p.services {
		containers[s.Spec.Task.Image()] = s.Spec.Task.Container
	}
	var mu sync.Mutex
	out := map[string]*pb.VolumeNames{}
	_ = parallel.Each(slices.Collect(maps.Values(containers)), func(c *model.Container) error {
		built := p.options.Builds.find(imageOf(c.Image).Short()) != nil
		volumes := p.client.ImageVolumes(ctx, c, p.options.Resolve != ResolveNever && !built)
		mu.Lock()
		defer mu.Unlock()
		out[c.Image] = volumes
		return nil
	})
	return out
}

func covered(mounts []model.Mount, target string) bool {
	return slices.ContainsFunc(mounts, func(m model.Mount) bool { return binds.Within(target, m.Target) })
}

// nameVolumes names the anonymous volumes of a service and of its image, unless that alone would delete their data.
func (p *Plan) nameVolumes(s *service, written model.TaskSpec, image *pb.VolumeNames) {
	running := s.old != nil && (s.old.Spec.Replicas > 0 || s.Spec.Mode.PerNode())
	mounts := slices.Clone(s.Spec.Task.Mounts)
	for _, target := range s.imageTargets(image) {
		if !covered(mounts, target) {
			mounts = append(mounts, model.Mount{Type: model.MountVolume, Target: target})
		}
	}
	var named, doomed []string
	for i, m := range mounts {
		if !m.Unnamed() || (m.Volume != nil && m.Volume.Device != "") {
			continue
		}
		options := model.VolumeOptions{Labels: map[string]string{compose.LabelStack: p.stack.Name}}
		if m.Volume != nil {
			maps.Copy(options.Labels, m.Volume.Labels)
		}
		mounts[i].Source = volumeName(s.Spec, m.Target)
		mounts[i].Volume = &options
		named = append(named, m.Target)
		if running && s.endsWithTask(m.Target, image) {
			doomed = append(doomed, m.Target)
		}
	}
	awaitsBuild := p.options.Builds.Digests == nil && p.options.Builds.find(written.Image()) != nil // as in a dry run
	if image == nil && !awaitsBuild {
		p.warn(s.At("image"), "cannot read the image, so the data in a VOLUME of it may end with its task: "+
			"list such paths under volumes, or pull the image on a node before the deploy")
	}
	at := s.At("volumes")
	mayLose := doomed != nil || (running && image == nil)
	kept := mayLose && s.keepTasksIfUnchanged(written)
	switch {
	case kept && doomed != nil:
		p.warn(at, "the data in %s still ends with its task, so the tasks are left as they are: save it with "+
			"`swarmnet cp`, run `swarmnet service rm %s`, and deploy again", strings.Join(doomed, ", "), s.Spec.Name)
	case doomed != nil:
		p.warn(at, "this update deletes the data in %s with the old tasks: from now on it is kept",
			strings.Join(doomed, ", "))
	}
	if kept {
		return
	}
	s.Spec.Task.Mounts = mounts
	if named != nil && s.Spec.Replicas > 1 && s.Spec.Task.OnNodeLoss() == model.NodeLossWait {
		p.decide(at, "each replica keeps its own volume on %s, and each task waits while its node is down", named[0])
	}
	if named != nil && s.Spec.Update.Order == model.StartFirst && !s.Spec.KeepsAddresses() {
		p.warn(at, "two tasks will write to the volume on %s at once, because updates are start-first", named[0])
	}
}

// tellOfOldVolumes names the anonymous volumes whose files hide those of the image: after a removal, or in a new image.
func (p *Plan) tellOfOldVolumes(s *service, filled func() []*pb.ClusterVolume) {
	for _, m := range s.Spec.Task.Mounts {
		mounted := func(was model.Mount) bool { return was.Source == m.Source }
		isNew := s.old == nil || !slices.ContainsFunc(s.old.Spec.Task.Mounts, mounted)
		if m.Source != volumeName(s.Spec, m.Target) || !isNew && s.old.Spec.Task.Image() == s.Spec.Task.Image() {
			continue
		}
		prefix, _, _ := strings.Cut(m.Source, "{{")
		old := only(filled(), func(v *pb.ClusterVolume) bool { return strings.HasPrefix(nameOf(v), prefix) })
		if len(old) == 0 {
			continue
		}
		name, node := nameOf(old[0]), old[0].GetNodeName()
		if isNew {
			p.warn(s.At("volumes"), "the old volume %s on %s returns, and hides the image's %s: to start afresh, "+
				"remove the service and that volume, or all data with `swarmnet stack rm --volumes %s`",
				name, node, m.Target, p.stack.Name)
		} else {
			p.Notes = append(p.Notes, fmt.Sprintf("%s keeps volume %s, which hides the new image's %s",
				s.Spec.Name, name, m.Target))
		}
	}
}

// imageTargets returns the paths of an image's volumes. If they are unknown, those of the last deploy count.
func (s *service) imageTargets(image *pb.VolumeNames) (targets []string) {
	if image != nil || s.old == nil {
		return image.GetNames()
	}
	for _, m := range s.old.Spec.Task.Mounts {
		if m.Source == volumeName(s.Spec, m.Target) {
			targets = append(targets, m.Target)
		}
	}
	return targets
}

// endsWithTask reports whether the deployed service has a volume without a name at a target.
func (s *service) endsWithTask(target string, image *pb.VolumeNames) bool {
	was := s.old.Spec.Task.Mounts
	listed := slices.ContainsFunc(was, func(m model.Mount) bool { return m.Unnamed() && m.Target == target })
	ofImage := image == nil || slices.Contains(image.GetNames(), target)
	return listed || (ofImage && !covered(was, target))
}
