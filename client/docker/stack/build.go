package stack

import (
	"reflect"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/imagebuild"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

// Builds are the images that a deploy builds.
type Builds struct {
	Images []imagebuild.Image // in the order of depends_on
	// Digests has the results by the images' full names. It is nil before the build.
	Digests map[string]string
}

// PlanBuilds returns the images that a stack builds, each for the nodes of all services that name it. The error is of
// type compose.Problems.
func PlanBuilds(s compose.Stack, nodes []ops.Node) (Builds, error) {
	var (
		out      Builds
		refusals compose.Problems
	)
	builtBy := map[model.ImageRef]compose.Service{}
	for _, v := range only(dependenciesFirst(s.Services), func(v compose.Service) bool { return v.Build != nil }) {
		name := imageOf(v.Spec.Task.Image())
		first, shared := builtBy[name]
		switch err := v.Build.Check(); {
		case err != nil:
			refusals = append(refusals, v.At("build").Problem("%v", err))
		case !shared:
			builtBy[name] = v
			out.Images = append(out.Images, imagebuild.Image{Recipe: v.Build.Recipe, Name: name})
		case !reflect.DeepEqual(first.Build.Recipe, v.Build.Recipe):
			refusals = append(refusals, v.At("build").Problem(
				"%s builds %s differently: give each build its own image", first.Key, name))
		}
	}
	for _, v := range s.Services {
		im := out.find(v.Spec.Task.Image())
		if im == nil {
			continue
		}
		if v.Build == nil {
			v.Build = builtBy[im.Name].Build
		}
		platforms := platformsFor(v, nodes)
		if len(platforms) == 0 {
			refusals = append(refusals, v.At("build", "platforms").Problem(
				"the image is built for %s, and no node for this service has such a platform",
				strings.Join(v.Build.Platforms, ", ")))
		}
		im.Platforms = distinct(append(im.Platforms, platforms...))
	}
	return out, refusals.Err()
}

// imageOf parses the image of a valid spec.
func imageOf(name string) model.ImageRef {
	ref, _ := model.ParseImage(name)
	return ref
}

func distinct(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

func dependenciesFirst(services []compose.Service) (out []compose.Service) {
	left := map[string]compose.Service{}
	for _, s := range services {
		left[s.Spec.Name] = s
	}
	var add func(name string)
	add = func(name string) {
		s, found := left[name]
		if !found {
			return
		}
		delete(left, name)
		for _, n := range s.Needs {
			add(n.Service)
		}
		out = append(out, s)
	}
	for _, s := range services {
		add(s.Spec.Name)
	}
	return out
}

// platformsFor returns the platforms that a service needs. Nodes count even if they are down or drained, because
// otherwise an outage would change the digest. If none meets the constraints yet, any may come to.
func platformsFor(s compose.Service, nodes []ops.Node) []string {
	nodes = only(nodes, func(n ops.Node) bool { return n.Description.Arch != "" })
	if matching := eligible(nodes, s.Spec); len(matching) > 0 {
		nodes = matching
	}
	if running := only(nodes, func(n ops.Node) bool { return n.Description.Containerd != "" }); len(running) > 0 {
		nodes = running
	}
	if len(s.Build.Platforms) == 0 {
		return ordered.Map(nodes, func(n ops.Node) string { return n.Description.OS + "/" + n.Description.Arch })
	}
	var out []string
	for _, n := range nodes {
		arch := n.Description.Arch
		fitting := only(s.Build.Platforms, func(platform string) bool { return imagebuild.IsNative(platform, arch) })
		if len(fitting) == 0 {
			fitting = only(s.Build.Platforms, func(platform string) bool { return model.RunsOn(platform, arch) })
		}
		out = append(out, fitting...)
	}
	return out
}

// find returns the image that the files mean by a name, or nil if it is not built.
func (b Builds) find(name string) *imagebuild.Image {
	ref := imageOf(name)
	for i := range b.Images {
		if b.Images[i].Name == ref {
			return &b.Images[i]
		}
	}
	return nil
}

// pin gives a service the result of its build, and reports whether its image is built. Before the build, the service
// keeps its version.
func (b Builds) pin(s *service) bool {
	task := &s.Spec.Task
	im := b.find(task.Image())
	if im == nil {
		return false
	}
	ref := im.Name
	ref.Digest = b.Digests[ref.Full()]
	task.Container.Image = ref.String()
	platforms := distinct(ordered.Map(im.Platforms, imagebuild.WithoutVariant))
	task.Placement.Platforms = model.PlacementPlatforms(platforms)
	if s.old != nil && sameImage(task.Image(), s.old.Spec.Task.Image()) {
		s.takeImage(s.old.Spec.Task)
	}
	if ref.Digest != "" {
		ownlabels.MarkBuilt(&s.Spec)
	}
	return true
}

// checkBuild refuses to give a service a loaded image in place of its stack's build. All stacks share the cluster's
// tags, so another one may have built it. source says who has loaded the image.
func (p *Plan) checkBuild(s *service, source string) {
	image := s.Spec.Task.Image()
	var old model.ServiceSpec
	if s.old != nil {
		old = s.old.Spec
	}
	isOthersBuild := func(o ops.Service) bool {
		return Of(o.Spec.Labels) != p.stack.Name && ownlabels.RunsOwnBuild(o.Spec) && o.Spec.Task.Image() == image
	}
	name := imageOf(image).Short()
	switch {
	case image == old.Task.Image():
	case ownlabels.RunsOwnBuild(old) && ops.HasVersionOf(old.Task.Image(), image):
		p.refuse(s.At("image"), "%s no longer means this stack's build, but another image (%s): pass --build, "+
			"or --resolve-image changed to keep the build that runs", name, source)
	case s.SkipsBuild:
		if i := slices.IndexFunc(p.cluster.services, isOthersBuild); i >= 0 {
			p.refuse(s.At("image"), "%s means the build of stack %s: pass --build", name,
				Of(p.cluster.services[i].Spec.Labels))
		}
	}
}

// Changes returns a change for each build.
func (b Builds) Changes() []Change {
	return ordered.Map(b.Images, func(im imagebuild.Image) Change {
		platforms := Field{Field: "Platforms", New: strings.Join(im.Platforms, ", ")}
		return Change{Action: Building, Kind: "image", Name: im.Name.String(), Fields: []Field{platforms}}
	})
}
