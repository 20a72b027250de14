package daemon

import (
	"context"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (s imagesServer) GetDiskUsage(ctx context.Context, _ *pb.GetDiskUsageRequest) (*pb.DiskUsage, error) {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	volumes, err := s.ListVolumes(ctx, &pb.ListVolumesRequest{Sizes: true})
	if err != nil {
		return nil, err
	}
	out := &pb.DiskUsage{}
	warn := func(format string, args ...any) { out.Warnings = append(out.Warnings, fmt.Sprintf(format, args...)) }
	out.Volumes = volumeUsage(volumes.GetVolumes(), warn)
	images, err := s.d.containers.ImageUsages(ctx)
	if err != nil {
		warn("images and containers are not counted: %v", err)
		return out, nil
	}
	unneeded, err := s.d.unneededImages(ctx, func(containerd.Unused) bool { return true })
	if err != nil {
		warn("all images count as active: %v", err)
		unneeded = nil
	}
	out.Images = imageUsage(images, unneeded)
	out.Containers = s.d.containerUsage(ctx, allSandboxes(a), warn)
	return out, nil
}

// imageUsage returns the disk usage of images, with an item for each digest. An item is active unless all its names are
// unneeded.
func imageUsage(images []containerd.ImageUsage, unneeded []containerd.Unused) *pb.DiskUsageGroup {
	out := &pb.DiskUsageGroup{}
	items := map[string]*pb.DiskUsageItem{}    // by digest
	owners := map[string][]*pb.DiskUsageItem{} // by part, which is a blob or an unpacked layer
	sizes := map[string]int64{}                // by part
	for _, im := range images {
		item := items[im.Ref.Digest]
		if item == nil {
			item = &pb.DiskUsageItem{Id: im.Ref.Digest}
			items[im.Ref.Digest] = item
			out.Items = append(out.Items, item)
			for part, size := range im.Parts {
				owners[part] = append(owners[part], item)
				sizes[part] = size
			}
		}
		name := im.Ref
		name.Digest = ""
		item.Names = append(item.Names, name.String())
		if !slices.ContainsFunc(unneeded, func(u containerd.Unused) bool { return u.Ref == im.Ref }) {
			item.Active = true
		}
	}
	for part, size := range sizes {
		out.Size += size
		if !slices.ContainsFunc(owners[part], (*pb.DiskUsageItem).GetActive) {
			out.Reclaimable += size
		}
		for _, item := range owners[part] {
			item.Size += size
			if len(owners[part]) > 1 {
				item.Shared += size
			}
		}
	}
	return out
}

func (d *daemon) containerUsage(ctx context.Context, all []model.Sandbox, warn func(string, ...any),
) *pb.DiskUsageGroup {
	out := &pb.DiskUsageGroup{}
	for _, sb := range all {
		if sb.Spec.Task.Container == nil || sb.Adoption != nil { // a host program, or another engine's container
			continue
		}
		size, err := d.containers.ContainerSize(ctx, sb.ID)
		if err != nil {
			warn("cannot measure container %s: %v", sb.Spec.Name, err)
		}
		stopped := sb.State == model.SandboxCreated || sb.State == model.SandboxExited
		active := sb.ServiceID != "" || !stopped // the managers remove tasks, and a prune does not
		addUsage(out, &pb.DiskUsageItem{Names: []string{sb.Spec.Name}, Id: string(sb.ID), Size: size, Active: active})
	}
	return out
}

func volumeUsage(volumes []*pb.Volume, warn func(string, ...any)) *pb.DiskUsageGroup {
	out := &pb.DiskUsageGroup{}
	for _, v := range volumes {
		if v.GetSize() == nil {
			warn("cannot measure volume %s", v.GetName())
		}
		size := int64(v.GetSize().GetBytes())
		addUsage(out, &pb.DiskUsageItem{Names: []string{v.GetName()}, Size: size, Active: len(v.GetUsers()) > 0})
	}
	return out
}

// addUsage adds an item that shares nothing.
func addUsage(to *pb.DiskUsageGroup, item *pb.DiskUsageItem) {
	to.Items = append(to.Items, item)
	to.Size += item.GetSize()
	if !item.GetActive() {
		to.Reclaimable += item.GetSize()
	}
}
