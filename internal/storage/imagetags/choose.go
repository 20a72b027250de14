package imagetags

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// RegistryTimeout limits a question to a registry about a tag that has a loaded image.
const RegistryTimeout = 8 * time.Second

// RecordsAtOnce is the number of an archive's tags that wait for their registries together.
const RecordsAtOnce = 16

// Registry is the result of a question to a registry. The zero value means that it was not asked.
type Registry struct {
	Digest    string
	Platforms []string
	Volumes   *pb.VolumeNames
	Err       error
}

func (r Registry) cause() model.CauseCode {
	if r.Err == nil {
		return ""
	}
	return cmp.Or(model.CauseOf(r.Err).Code, wire.CauseOf(r.Err))
}

// Answer returns what the registry has, or nil if it has not told.
func (r Registry) Answer() *pb.RegistryAnswer {
	if r.Digest == "" && r.cause() != model.CauseNotInRegistry {
		return nil
	}
	return &pb.RegistryAnswer{Digest: r.Digest}
}

// Hides reports whether the registry may have an image that it does not show to the caller.
func (r Registry) Hides(ref model.ImageRef) bool {
	return r.cause() == model.CauseDenied && !local(ref)
}

// local reports whether a name is one that builders give to images without a registry. Docker Hub denies access to a
// name without a slash only if it lacks it, and port 80 of localhost usually belongs to an application.
func local(ref model.ImageRef) bool {
	return ref.Registry == "localhost" || !strings.Contains(ref.Repository(), "/")
}

// Facts are what decides the image of a service.
type Facts struct {
	Ref  model.ImageRef // without a digest
	Pull model.PullPolicy
	// Running is the digest that the service has under the same tag, or empty.
	Running string
	Tag     model.ImageTag // zero without a record
	Found   *pb.ImageCopies
	Missing []string // see pb.GetTagResponse
}

// HasLoads reports whether a loaded image may be the choice. If not, Choose has nothing to decide.
func (f Facts) HasLoads() bool { return len(f.Tag.Loads) > 0 || len(f.candidates()) > 0 }

// NeedsRegistry reports whether the registry has a say. Nobody pushes a local name that it lacked at the load.
func (f Facts) NeedsRegistry() bool {
	onlyLoaded := len(f.Tag.Loads) > 0 && local(f.Ref) && f.Tag.RegistryDigest == ""
	return f.Pull != model.PullNever && !onlyLoaded
}

// Choose returns the digest for a tag that HasLoads.
func (f Facts) Choose(r Registry) (*pb.ResolveImageResponse, error) {
	choose := f.withoutRecord
	if len(f.Tag.Loads) > 0 {
		choose = f.byRecord
	}
	choice, err := choose(r)
	if err != nil {
		return nil, err
	}
	choice.Volumes = cmp.Or(choice.GetVolumes(), firstWith(f.Found.GetCopies(), choice.GetDigest()).GetVolumes())
	for _, c := range f.candidates() {
		if c.GetLoadedHere() && c.GetDigest() != choice.GetDigest() && !Knows(f.Tag, c.GetDigest()) {
			warn(choice, "%s", Unused(f.Ref, c.GetNodeName(), c.GetDigest()))
			break
		}
	}
	return choice, nil
}

func (f Facts) byRecord(r Registry) (*pb.ResolveImageResponse, error) {
	if Moved(f.Tag, r.Digest) {
		choice := r.choice()
		choice.Warning = Ended(f.Tag)
		return choice, nil
	}
	load := f.Tag.Loads[max(0, slices.IndexFunc(f.Tag.Loads, f.fitsService))]
	if slices.Contains(f.Missing, load.Digest) && load.Digest != r.Digest && load.Digest != f.Running {
		return nil, Missing(f.Ref, load)
	}
	// A new load may be the way around a failing registry. A deploy that brings none may be meant for a push.
	mayHidePush := r.Err != nil && r.Answer() == nil && f.Tag.RegistryDigest != ""
	if mayHidePush && load.Digest == f.Running {
		return nil, r.Err
	}
	choice := &pb.ResolveImageResponse{Digest: load.Digest, Source: Source(load)}
	// A worker of another architecture may have loaded its layers of the same index.
	choice.Platforms = union(load.Platforms, firstWith(f.Found.GetCopies(), load.Digest).GetPlatforms())
	switch {
	case mayHidePush:
		warn(choice, "the registry may have a newer version: %s", status.Convert(r.Err).Message())
	case r.Digest != "" && !Means(f.Tag, r.Digest):
		warn(choice, "the loaded %s hides the registry's until the next push, or `swarmnet image forget %[1]s`", f.Ref)
	}
	if len(f.Tag.Loads) > 1 {
		warn(choice, "%s was loaded separately for each platform, and the service gets that for %s: "+
			"load one archive with all, or use --no-resolve-image", f.Ref, strings.Join(load.Platforms, ", "))
	}
	return choice, nil
}

// fitsService reports whether a load can run where the service's present image does.
func (f Facts) fitsService(l model.ImageLoad) bool {
	running := firstWith(f.Found.GetCopies(), f.Running)
	return overlap(l.Platforms, running.GetPlatforms())
}

func (r Registry) choice() *pb.ResolveImageResponse {
	return &pb.ResolveImageResponse{Digest: r.Digest, Platforms: r.Platforms, Volumes: r.Volumes, Source: FromRegistry}
}

func warn(choice *pb.ResolveImageResponse, format string, args ...any) {
	if choice.Warning != "" {
		choice.Warning += "; "
	}
	choice.Warning += fmt.Sprintf(format, args...)
}
