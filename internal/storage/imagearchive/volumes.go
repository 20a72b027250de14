package imagearchive

import (
	"maps"
	"path"
	"slices"
	"strings"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/swarmnet/swarmnet/model"
)

// WithVolumes adds an unnamed volume for each VOLUME of an image. It leaves out those within a mount of the task,
// because they would hide the files that the user keeps there.
func WithVolumes(mounts []model.Mount, image oci.ImageConfig) []model.Mount {
	mounts = slices.Clip(mounts)
	for _, target := range slices.Sorted(maps.Keys(image.Volumes)) {
		m := model.Mount{Type: model.MountVolume, Target: path.Join("/", target)}
		within := func(dir string) bool { return strings.HasPrefix(m.Target+"/", dir+"/") }
		covered := slices.ContainsFunc(mounts, func(o model.Mount) bool { return within(o.Target) })
		if !covered && !within("/sys") && !within("/dev") && m.Validate() == nil {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// VolumePaths returns the paths at which a task without mounts gets an unnamed volume.
func VolumePaths(image oci.ImageConfig) (targets []string) {
	for _, m := range WithVolumes(nil, image) {
		targets = append(targets, m.Target)
	}
	return targets
}
