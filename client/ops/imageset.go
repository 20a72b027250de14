package ops

import (
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ImageName returns the repository of an image with its tag, or else with its digest.
func ImageName(m *pb.Image) string {
	if m.GetTag() == "" {
		return m.GetRepository() + "@" + m.GetDigest()
	}
	return m.GetRepository() + ":" + m.GetTag()
}

// NodeImage is an image with all its names. Its id is its digest, as if Docker kept its images in containerd.
type NodeImage struct {
	*pb.Image
	Tags, Digests []string
}

// ImageSet has each image once.
type ImageSet []NodeImage

// ImageSetOf merges a list that has an entry for each name.
func ImageSetOf(list []*pb.Image) (all ImageSet) {
	for _, m := range list {
		i := slices.IndexFunc(all, func(im NodeImage) bool { return im.GetDigest() == m.GetDigest() })
		if i < 0 {
			i, all = len(all), append(all, NodeImage{m, []string{}, []string{}})
		}
		im := &all[i]
		if m.GetTag() != "" {
			im.Tags = append(im.Tags, ImageName(m))
		}
		if name := m.GetRepository() + "@" + m.GetDigest(); !slices.Contains(im.Digests, name) {
			im.Digests = append(im.Digests, name)
		}
	}
	return all
}

// BeginsDigest reports whether a reference is the beginning of a digest, with or without its algorithm.
func BeginsDigest(digest, ref string) bool {
	id := strings.TrimPrefix(ref, "sha256:")
	return len(id) >= 4 && strings.HasPrefix(digest, "sha256:"+id)
}

// Find returns an image by a name or the beginning of its id, and a name that leads to it.
func (all ImageSet) Find(ref string) (im NodeImage, name string, err error) {
	if parsed, err := model.ParseImage(ref); err == nil {
		name := parsed.String()
		for _, im := range all {
			if im.GetDigest() == parsed.Digest || slices.Contains(im.Tags, name) {
				return im, name, nil
			}
		}
	}
	found := slices.DeleteFunc(slices.Clone(all), func(im NodeImage) bool { return !BeginsDigest(im.GetDigest(), ref) })
	if len(found) != 1 {
		return im, "", status.Errorf(codes.NotFound, "No such image: %s", ref) // Docker's clients look for these words
	}
	return found[0], found[0].Digests[0], nil
}

// withDigest returns an image. If it was removed by force, it has only its digest.
func (all ImageSet) withDigest(digest string) NodeImage {
	for _, im := range all {
		if im.GetDigest() == digest {
			return im
		}
	}
	return NodeImage{Image: &pb.Image{Digest: digest}}
}

// SandboxImages has the images of a node, and knows which of them each container runs.
type SandboxImages struct {
	ImageSet
	runs map[string]string // see pb.ImageList.Containers
}

// SandboxImagesOf converts the answer to a request with the field containers.
func SandboxImagesOf(list *pb.ImageList) SandboxImages {
	return SandboxImages{ImageSetOf(list.GetImages()), list.GetContainers()}
}

// Of returns the image that a container runs. Before its first start, that is the image of its tag.
func (all SandboxImages) Of(s Sandbox) NodeImage {
	if digest := all.runs[string(s.ID)]; digest != "" {
		return all.withDigest(digest)
	}
	im, _, _ := all.Find(s.Spec.Task.Image())
	return im
}
