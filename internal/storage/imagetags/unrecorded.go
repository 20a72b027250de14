package imagetags

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// This file is about loads without a record: those on a worker's own socket, and those from before feature level 6.

// candidates returns the copies of loaded images that are not superseded, the last loaded first.
func (f Facts) candidates() []*pb.ImageCopy {
	return slices.DeleteFunc(slices.Clone(f.Found.GetCopies()), func(c *pb.ImageCopy) bool {
		return c.GetLoaded() == nil || Superseded(f.Tag, c.GetDigest())
	})
}

// ofManager reports whether a copy was loaded into a manager, and has never been recorded.
func (f Facts) ofManager(c *pb.ImageCopy) bool {
	return c.GetManager() && c.GetLoadedHere() && !Knows(f.Tag, c.GetDigest())
}

// ToRecord returns the load of a manager that lacks only its record, or nil. No node may have a later one, because
// services of older releases may run that.
func (f Facts) ToRecord() *pb.ImageCopy {
	all := f.candidates()
	i := slices.IndexFunc(all, f.ofManager)
	if len(f.Tag.Loads) > 0 || i < 0 || all[i].GetDigest() != all[0].GetDigest() {
		return nil
	}
	forOtherPlatform := func(c *pb.ImageCopy) bool { return !overlap(c.GetPlatforms(), all[i].GetPlatforms()) }
	if slices.ContainsFunc(all, forOtherPlatform) {
		return nil
	}
	return all[i]
}

func (f Facts) withoutRecord(r Registry) (*pb.ResolveImageResponse, error) {
	all := f.candidates()
	running := firstWith(all, f.Running)
	all = slices.DeleteFunc(all, func(c *pb.ImageCopy) bool {
		return c != running && !overlap(c.GetPlatforms(), running.GetPlatforms())
	})
	mayGoBack := f.Running != "" && running == nil
	chosen := all[0]
	switch i := slices.IndexFunc(all, f.ofManager); {
	case f.Pull == model.PullNever && i < 0:
	case i >= 0:
		chosen = cmp.Or(firstWith(all[:i], f.Running), all[i]) // a service does not go back to an earlier load
	case r.Digest != "":
		return r.choice(), nil
	case r.Hides(f.Ref), r.Answer() == nil && f.wasInRegistry(), mayGoBack:
		return nil, wire.Failed(r.cause(),
			status.Convert(r.Err).Message()+"; "+Unused(f.Ref, chosen.GetNodeName(), chosen.GetDigest()))
	}
	choice := &pb.ResolveImageResponse{
		Digest: chosen.GetDigest(), Platforms: chosen.GetPlatforms(),
		Source: "a loaded image on " + chosen.GetNodeName(),
	}
	if silent := f.Found.GetSilent(); len(silent) > 0 {
		warn(choice, "no answer from %.200s, which may have a newer version of %s", strings.Join(silent, ", "), f.Ref)
		if mayGoBack {
			return nil, errors.New(choice.GetWarning())
		}
	}
	return choice, nil
}

// wasInRegistry reports whether the cluster has seen the tag in its registry.
func (f Facts) wasInRegistry() bool {
	pulled := func(c *pb.ImageCopy) bool { return c.GetLoaded() == nil }
	return f.Tag.RegistryDigest != "" || slices.ContainsFunc(f.Found.GetCopies(), pulled)
}

func firstWith(copies []*pb.ImageCopy, digest string) *pb.ImageCopy {
	for _, c := range copies {
		if c.GetDigest() == digest {
			return c
		}
	}
	return nil
}

// Offers returns the copies from which a node may take a tag, the best first.
func (f Facts) Offers() []*pb.ImageCopy {
	all := f.candidates()
	if len(f.Tag.Loads) > 0 { // nodes of older releases do not read the record
		return slices.DeleteFunc(all, func(c *pb.ImageCopy) bool { return !Means(f.Tag, c.GetDigest()) })
	}
	if i := slices.IndexFunc(all, f.ofManager); i >= 0 {
		return slices.Concat(all[i:], all[:i])
	}
	if f.wasInRegistry() {
		return nil
	}
	return all
}
