package stack

import (
	"context"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
)

// Resolve says when a deploy asks a registry for the digest of an image.
type Resolve string

const (
	ResolveAlways  Resolve = "always"
	ResolveChanged Resolve = "changed" // if the service is new, or has another tag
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

// pinImages adds digests and platforms to the specs. A service whose image is not looked up keeps those that it has.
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
		if same := sameImage(c.Image, was.Image()); same && p.options.Resolve != ResolveAlways {
			s.takeImage(was)
			p.describeImage(was.Image(), ops.Unchanged)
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
		var login model.Login
		if login, l.err = p.client.Login(ctx, l.task.Container); l.err == nil {
			l.pin, l.err = p.client.PinTask(registry.WithLogin(ctx, login), &l.task, l.before)
		}
		return nil
	})
	for _, l := range all {
		at := l.users[0].At("image")
		if l.pin.Warning != "" {
			p.warn(at, "%s", l.pin.Warning)
		}
		if l.err != nil {
			fix := "--resolve-image never leaves it to the nodes"
			if sameImage(l.task.Image(), l.before) {
				fix = "--resolve-image changed keeps the version that runs"
			}
			p.refuse(at, "%s (%s)", ops.Message(l.err), fix)
		}
		p.describeImage(l.task.Image(), l.pin.Source)
		for _, s := range l.users {
			s.takeImage(l.task)
			if l.pin.IsLoaded() {
				p.checkBuild(s, l.pin.Source)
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
