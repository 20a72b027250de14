package stack

import (
	"context"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Resolve says when a deploy asks a registry for the digest of an image.
type Resolve string

const (
	ResolveAlways  Resolve = "always"
	ResolveChanged Resolve = "changed" // if the stack has no digest for the tag
	ResolveNever   Resolve = "never"
)

// lookup is one question to a registry.
type lookup struct {
	task   model.TaskSpec
	before string
	users  []*service
	pin    ops.Pin
	err    error
}

// pinImages adds digests and platforms to the specs. An image that is not looked up gets those that the stack has.
func (p *Plan) pinImages(ctx context.Context) {
	lookups := map[[3]string]*lookup{}
	for _, s := range p.services {
		c := *s.Spec.Task.Container
		s.Spec.Task.Container = &c
		if p.options.Builds.pin(s) {
			continue
		}
		var was model.TaskSpec
		if s.old != nil {
			was = s.old.Spec.Task
		}
		if source := p.specWithImage(s, c.Image); source != nil && p.options.Resolve != ResolveAlways {
			s.takeImage(source.Task)
			p.describeImage(source.Task.Image(), ops.Unchanged)
			continue
		}
		if p.options.Resolve == ResolveNever {
			p.describeImage(c.Image, "")
			continue
		}
		key := [3]string{c.Image, c.Pull.String(), was.Image()}
		if lookups[key] == nil {
			lookups[key] = &lookup{before: was.Image(), task: model.TaskSpec{
				Container: &model.Container{Image: c.Image, Pull: c.Pull},
				Placement: model.Placement{Platforms: was.Placement.Platforms},
			}}
		}
		lookups[key].users = append(lookups[key].users, s)
	}
	all := slices.SortedFunc(maps.Values(lookups), func(a, b *lookup) int { return a.users[0].Line - b.users[0].Line })
	_ = parallel.Each(all, func(l *lookup) error { // each has its own error
		l.pin, l.err = p.client.PollPin(ctx, &l.task, l.before)
		return nil
	})
	fix := p.flagWithoutRegistry(all)
	for _, l := range all {
		at := l.users[0].At("image")
		if l.pin.Warning != "" {
			p.warn(at, "%s", l.pin.Warning)
		}
		if status.Code(l.err) == codes.Unavailable { // the managers, and not the registry
			p.refuse(at, "%s", ops.Message(l.err))
		} else if l.err != nil {
			p.refuse(at, "%s (%s)", ops.Message(l.err), fix)
		}
		p.describeImage(l.task.Image(), l.pin.Source)
		for _, s := range l.users {
			s.takeImage(l.task)
			s.imageVolumes = l.pin.Volumes
			if l.pin.IsLoaded() {
				p.checkBuild(s, l.pin.Source)
			}
		}
	}
}

// flagWithoutRegistry returns the advice that gets a deploy past all its failed lookups.
func (p *Plan) flagWithoutRegistry(all []*lookup) string {
	for _, l := range all {
		isNew := func(s *service) bool { return p.specWithImage(s, l.task.Image()) == nil }
		if l.err != nil && slices.ContainsFunc(l.users, isNew) {
			return leaveToNodes
		}
	}
	return "--resolve-image changed takes the version that the stack already has"
}

const leaveToNodes = "--resolve-image never leaves it to the nodes"

// specWithImage returns a stored spec of the stack that has an image, or nil. The service's own spec comes first. The
// others count only with a digest, and those that run count before those of rollbacks.
func (p *Plan) specWithImage(s *service, image string) *model.ServiceSpec {
	if s.old != nil && sameImage(image, s.old.Spec.Task.Image()) {
		return &s.old.Spec
	}
	var running, previous []*model.ServiceSpec
	if s.old != nil {
		previous = append(previous, s.old.Previous)
	}
	for i, other := range p.cluster.services {
		if Of(other.Spec.Labels) == p.stack.Name {
			running = append(running, &p.cluster.services[i].Spec)
			previous = append(previous, other.Previous)
		}
	}
	for _, spec := range slices.Concat(running, previous) {
		isPinned := spec != nil && strings.Contains(spec.Task.Image(), "@")
		if isPinned && sameImage(image, spec.Task.Image()) {
			return spec
		}
	}
	return nil
}

// readImageVolumes reads the volumes of the images for which no lookup has told them. If a rate limit hides those of
// a new image, it refuses the deploy, because the data in a VOLUME would end with its task.
func (p *Plan) readImageVolumes(ctx context.Context) {
	type reading struct {
		users   []*service
		volumes *pb.VolumeNames
		err     error
	}
	var all []*reading
	byImage := map[string]*reading{}
	for _, s := range p.services {
		if s.imageVolumes != nil || s.Spec.Mode.IsJob() {
			continue
		}
		image := s.Spec.Task.Image()
		if byImage[image] == nil {
			byImage[image] = &reading{}
			all = append(all, byImage[image])
		}
		byImage[image].users = append(byImage[image].users, s)
	}
	_ = parallel.Each(all, func(r *reading) error { // each has its own error
		c := r.users[0].Spec.Task.Container
		built := p.options.Builds.find(imageOf(c.Image).Short()) != nil
		r.volumes, r.err = p.client.ImageVolumes(ctx, c, p.options.Resolve != ResolveNever && !built)
		return nil
	})
	for _, r := range all {
		for _, s := range r.users {
			s.imageVolumes = r.volumes
			if r.err != nil && p.specWithImage(s, s.Spec.Task.Image()) == nil {
				p.refuse(s.At("image"), "%s (%s)", ops.Message(r.err), leaveToNodes)
			}
		}
	}
}

func (p *Plan) describeImage(image, source string) {
	if line := imagetags.Describe(image, source); !slices.Contains(p.Notes, line) {
		p.Notes = append(p.Notes, line)
	}
}

func (s *service) takeImage(from model.TaskSpec) {
	s.Spec.Task.Container.Image, s.Spec.Task.Placement.Platforms = from.Image(), from.Placement.Platforms
}

// sameImage reports whether a service has the image that the files name, perhaps with a digest added.
func sameImage(named, has string) bool {
	ref, err := model.ParseImage(has)
	return err == nil && (named == ref.String() || named == ref.Short())
}
