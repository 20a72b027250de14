// Package imagetags has the rules by which a tag means one image, for managers, nodes and clients. It does no I/O.
//
//  1. A load through a manager is recorded, and is what the tag means.
//  2. The registry wins again once its tag has moved.
//  3. An image that only a worker has loaded serves if there is no other source.
package imagetags

import (
	"cmp"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// maxFormer limits ImageTag.Former.
const maxFormer = 64

// Load returns a record after a load, which replaces those that share a platform with it. If the registry has not
// answered, answer is nil, and the record's digest is assumed to be still there.
func Load(t model.ImageTag, load model.ImageLoad, answer *pb.RegistryAnswer) model.ImageTag {
	for _, l := range t.Loads {
		if l.Digest == load.Digest {
			load.Nodes = union(load.Nodes, l.Nodes)
			load.Platforms = union(load.Platforms, l.Platforms)
		}
	}
	t = retire(t, func(l model.ImageLoad) bool { return overlap(l.Platforms, load.Platforms) })
	t.Loads = append([]model.ImageLoad{load}, t.Loads...)
	t.Former = without(t.Former, load.Digest)
	t.RegistryAssumed = answer == nil
	if answer != nil {
		t.RegistryDigest = answer.GetDigest()
	}
	return t
}

// See returns a record after an answer of the registry, which may be nil. Once the tag has moved there, the loads are
// given up for good, so that neither an outage nor a second move brings them back.
func See(t model.ImageTag, answer *pb.RegistryAnswer) model.ImageTag {
	if !IsNews(t, answer) {
		return t
	}
	if Moved(t, answer.GetDigest()) {
		t = Forget(t)
	}
	t.RegistryDigest = cmp.Or(answer.GetDigest(), t.RegistryDigest)
	t.RegistryAssumed = false
	return t
}

// IsNews reports whether See changes a record.
func IsNews(t model.ImageTag, answer *pb.RegistryAnswer) bool {
	differs := answer.GetDigest() != "" && answer.GetDigest() != t.RegistryDigest
	return len(t.Loads) > 0 && answer != nil && (differs || t.RegistryAssumed)
}

// Moved reports whether a digest in the registry ends the loads of a record. A push of a load itself does not.
func Moved(t model.ImageTag, digest string) bool {
	return digest != "" && digest != t.RegistryDigest && !NeverAnswered(t) && !Means(t, digest)
}

// NeverAnswered reports whether nothing is known about the tag in its registry, so that no move can be told.
func NeverAnswered(t model.ImageTag) bool { return t.RegistryAssumed && t.RegistryDigest == "" }

// Forget returns a record without its loads.
func Forget(t model.ImageTag) model.ImageTag {
	t.Readers = nil
	return retire(t, func(model.ImageLoad) bool { return true })
}

// Release returns a record after a node has given up its load. A load ends with the last of its nodes.
func Release(t model.ImageTag, node model.NodeID) model.ImageTag {
	t.Loads = ordered.Map(t.Loads, func(l model.ImageLoad) model.ImageLoad {
		l.Nodes = without(l.Nodes, node)
		return l
	})
	return retire(t, func(l model.ImageLoad) bool { return len(l.Nodes) == 0 })
}

func retire(t model.ImageTag, ends func(model.ImageLoad) bool) model.ImageTag {
	var staying []model.ImageLoad
	var former []string
	for _, l := range t.Loads {
		if ends(l) {
			former = append(former, l.Digest)
		} else {
			staying = append(staying, l)
		}
	}
	former = append(former, t.Former...)
	t.Loads = staying
	t.Former = former[:min(len(former), maxFormer)]
	return t
}

// Means reports whether a digest is that of a current load.
func Means(t model.ImageTag, digest string) bool {
	return slices.ContainsFunc(t.Loads, func(l model.ImageLoad) bool { return l.Digest == digest })
}

// Knows reports whether a digest is that of a current or former load.
func Knows(t model.ImageTag, digest string) bool {
	return Means(t, digest) || slices.Contains(t.Former, digest)
}

// LoadedInto reports whether a node has got a current load.
func LoadedInto(t model.ImageTag, node model.NodeID) bool {
	return slices.ContainsFunc(t.Loads, func(l model.ImageLoad) bool { return slices.Contains(l.Nodes, node) })
}

// Superseded reports whether a digest is that of a former load, and something has taken its place.
func Superseded(t model.ImageTag, digest string) bool {
	age := slices.Index(t.Former, digest)
	hasSuccessor := age > 0 || len(t.Loads) > 0 || t.RegistryDigest != ""
	return age >= 0 && hasSuccessor
}

// overlap reports whether one node can run a platform of each list. An empty list stands for all.
func overlap(a, b []string) bool {
	for _, platform := range a {
		_, arch, _ := strings.Cut(platform, "/")
		if slices.ContainsFunc(b, func(p string) bool { return model.RunsOn(p, model.WidestArch(arch)) }) {
			return true
		}
	}
	return len(a) == 0 || len(b) == 0
}

func union[T cmp.Ordered](a, b []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func without[T comparable](list []T, unwanted T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return v == unwanted })
}
