package ops

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// PruneKind is a kind of object that can be pruned.
type PruneKind int

const (
	PruneOfSandboxes PruneKind = iota
	PruneOfNetworks
	PruneOfVolumes
	PruneOfImages
)

// Prune selects the unused objects that are removed. The zero value has no filters.
type Prune struct {
	All     bool // also named volumes, and images with a tag
	Tasks   bool // also the containers of ended tasks
	Measure bool // set Pruned.Reclaimed
	AtOnce  int  // the number of containers to remove at the same time; 0: one

	args      filter.Args
	until     time.Time
	hasLabels filter.Test[LabelLookup]
}

// LabelLookup returns a label of an object.
type LabelLookup func(name string) (value string, has bool)

// Pruned is the result of a prune. It is also valid after an error.
type Pruned struct {
	Removed   []string // the ids of containers, or the names of other objects
	Reclaimed uint64   // bytes
}

// Filters returns the filters for a prune of a kind. Those that are not about labels set p when they are compiled.
func (p *Prune) Filters(kind PruneKind, now time.Time) filter.Table[LabelLookup] {
	label := filter.LabelBy(func(lookUp LabelLookup, name string) (string, bool) { return lookUp(name) })
	t := filter.Table[LabelLookup]{"label": label, "label!": filter.Not(label)}
	parseTime := func(value string) (time.Time, error) { return parseUntil(value, now) }
	if kind == PruneOfVolumes {
		t["all"] = setting(filter.ParseTruth, func(all bool) { p.All = all }).Offering("true", "false")
	} else {
		t["until"] = setting(parseTime, func(until time.Time) { p.until = until })
	}
	if kind == PruneOfImages {
		t["dangling"] = setting(filter.ParseTruth, func(only bool) { p.All = !only }).Offering("true", "false")
	}
	return t
}

// setting returns a key that passes its value to set, and that every object matches.
func setting[V any](parse func(string) (V, error), set func(V)) filter.Key[LabelLookup] {
	return filter.Key[LabelLookup]{Repeat: filter.OneValue, Parse: func(text string) (filter.Test[LabelLookup], error) {
		value, err := parse(text)
		set(value)
		return func(LabelLookup) bool { return true }, err
	}}
}

// SetFilters gives filters to a prune of a kind.
func (p *Prune) SetFilters(kind PruneKind, args filter.Args, now time.Time) (err error) {
	p.args = args
	p.hasLabels, err = p.Filters(kind, now).Compile(args)
	return err
}

func (p Prune) selects(created time.Time, labels LabelLookup) bool {
	return (p.until.IsZero() || created.Before(p.until)) && (p.hasLabels == nil || p.hasLabels(labels))
}

func lookUpIn(labels map[string]string) LabelLookup {
	return func(name string) (string, bool) {
		value, has := labels[name]
		return value, has
	}
}

// isTaken reports whether a removal has failed because another client has removed the object, or has begun to use it.
func isTaken(err error) bool {
	return status.Code(err) == codes.NotFound || status.Code(err) == codes.FailedPrecondition
}

// PruneSandboxes removes stopped containers. It continues after a failure, and returns all errors.
func (c Client) PruneSandboxes(ctx context.Context, p Prune) (out Pruned, _ error) {
	local, err := c.Local(ctx)
	if err != nil {
		return out, err
	}
	facts := c.SandboxFacts(ctx)
	all, err := listSandboxes(ctx, local, p.Tasks)
	if err != nil {
		return out, err
	}
	all = slices.DeleteFunc(all, func(s Sandbox) bool {
		isStopped := s.Service == "" && !s.Active() || p.Tasks && s.State == model.SandboxExited
		return !isStopped || !p.selects(s.Meta.CreatedAt, func(name string) (string, bool) { return facts.label(s, name) })
	})
	if p.args.Has("label!") && facts.imagesErr != nil { // the label of an image may protect a container
		return out, facts.imagesErr
	}
	var written *pb.ContainerSizesResponse
	if p.Measure && slices.ContainsFunc(all, func(s Sandbox) bool { return s.Spec.Task.Container != nil }) {
		written, _ = local.ContainerSizes(ctx, &pb.ContainerSizesRequest{}) // or they count as 0
	}
	remove := func(s Sandbox) (string, error) {
		_, err := local.RemoveSandbox(ctx, &pb.RemoveSandboxRequest{Ref: string(s.ID)})
		return string(s.ID), err
	}
	var errs []error
	for id, err := range parallel.Results(all, max(p.AtOnce, 1), remove) {
		if err == nil {
			out.Removed = append(out.Removed, id)
			out.Reclaimed += uint64(written.GetSizes()[id])
		} else if !isTaken(err) {
			errs = append(errs, err)
		}
	}
	return out, errors.Join(errs...)
}

// Selector selects the networks that the prune can remove.
func (p Prune) Selector() *pb.Selector { return FilteredBy(p.args, "label") }

// PruneNetworks removes the unused networks of a set. It continues after a failure, and returns all errors.
func (c Client) PruneNetworks(ctx context.Context, set NetworkSet, p Prune) (out Pruned, _ error) {
	if err := c.MarkUsed(ctx, set); err != nil {
		return out, err
	}
	var errs []error
	for _, n := range set.All {
		if !n.isDangling() || !p.selects(n.Meta.CreatedAt, lookUpIn(n.Spec.Labels)) {
			continue
		}
		switch err := c.RemoveNetwork(ctx, n); {
		case err == nil:
			out.Removed = append(out.Removed, n.Spec.Name)
		case !IsNotFound(err) && wire.ErrorInfoOf(err).Reason != wire.ReasonInUse:
			errs = append(errs, err)
		}
	}
	return out, errors.Join(errs...)
}

// PruneVolumes deletes a node's unused volumes. Those with a device stay, because they take no room.
func PruneVolumes(ctx context.Context, api pb.ImagesClient, p Prune) (out Pruned, _ error) {
	list, err := api.ListVolumes(ctx, &pb.ListVolumesRequest{})
	for _, m := range list.GetVolumes() {
		labels := m.GetOptions().GetLabels()
		_, isAnonymous := labels[model.AnonymousVolumeLabel]
		isUnused := len(m.GetUsers()) == 0 && m.GetOptions().GetDevice() == ""
		if !isUnused || !p.All && !isAnonymous || !p.selects(time.Time{}, lookUpIn(labels)) {
			continue
		}
		var measured *pb.ListVolumesResponse
		if p.Measure { // one at a time, because measuring all volumes could take long
			req := &pb.ListVolumesRequest{Name: m.GetName(), Sizes: true, WithoutUsers: true}
			measured, _ = api.ListVolumes(ctx, req) // or it counts as 0
		}
		switch _, err := api.RemoveVolume(ctx, &pb.ObjectRef{Ref: m.GetName()}); {
		case err == nil:
			out.Removed = append(out.Removed, m.GetName())
			for _, v := range measured.GetVolumes() {
				out.Reclaimed += v.GetSize().GetBytes()
			}
		case !isTaken(err):
			return out, err
		}
	}
	return out, err
}

// PruneImages removes a node's unused images, and returns them.
func PruneImages(ctx context.Context, api pb.ImagesClient, p Prune) (*pb.ImageList, error) {
	req := &pb.PruneImagesRequest{All: p.All}
	if !p.until.IsZero() {
		req.Until = timestamppb.New(p.until)
	}
	if p.args.Has("label", "label!") {
		list, err := api.ListImages(ctx, &pb.ListImagesRequest{})
		for _, m := range list.GetImages() {
			if p.hasLabels(lookUpIn(m.GetConfig().GetLabels())) {
				req.Digests = append(req.Digests, m.GetDigest())
			}
		}
		if len(req.GetDigests()) == 0 { // the request would select all images
			return &pb.ImageList{}, err
		}
	}
	return api.PruneImages(ctx, req)
}

// PruneImagesByNode prunes each node with containerd, and returns the removed images.
func (c Client) PruneImagesByNode(ctx context.Context, p Prune) ([]Answer[*pb.ImageList], error) {
	prune := func(ctx context.Context, api nodeAPI) (*pb.ImageList, error) { return PruneImages(ctx, api, p) }
	return askNodes(ctx, c, runsContainerd, diskTimeout, prune)
}
