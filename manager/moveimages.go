package manager

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// prepareImages returns when the target has the images of all tasks that move. It lists the tasks again after each
// image, because a service may be updated during a pull.
func (m mover) prepareImages(ctx context.Context, target grpc.ClientConnInterface) error {
	prepared := map[string]bool{}
	isPrepared := func(t *model.Task) bool { return prepared[t.Spec.Image()] }
	for {
		lacking := slices.DeleteFunc(m.movingContainers(), isPrepared)
		if len(lacking) == 0 {
			return nil
		}
		t := lacking[0]
		m.say("getting the image of %s onto %s", t.SlotName(), m.to)
		if err := m.prepareImage(ctx, target, t); err != nil {
			return fmt.Errorf("%s cannot get the image of %s, so nothing has changed: %s", m.to, t.SlotName(),
				status.Convert(err).Message())
		}
		prepared[t.Spec.Image()] = true
	}
}

// movingContainers returns the current tasks with an image in the slots that move, and in those that share their
// network. The specs of the services would not do, because a slot keeps its version until an update reaches it.
func (m mover) movingContainers() (tasks []*model.Task) {
	v := m.m.View()
	view := v.Shared()
	for _, next := range volumeplacement.In(v).Movers(m.BeginMove) {
		service := view.Service(next.Service)
		group := view.NetworkGroup(service)
		if group == nil {
			group = []*model.Service{service}
		}
		for _, member := range group {
			for t := range view.TasksBeside(new(member.NextTask(next.Slot))) {
				if t.Desired <= model.DesireRunning && t.Spec.Container != nil {
					tasks = append(tasks, t)
				}
			}
		}
	}
	return tasks
}

// prepareImage lets the target get the image of a task, with the login and the access to other nodes that the task
// would give it.
func (m mover) prepareImage(ctx context.Context, target grpc.ClientConnInterface, t *model.Task) error {
	c := t.Spec.Container
	ref, err := model.ParseImage(c.Image)
	if err != nil {
		return err
	}
	revoke := m.permits.grant(m.To, ref)
	defer revoke()
	image := &pb.ImageRequest{Image: c.Image, Pull: wire.PullPolicyToProto(c.Pull)}
	if login, ok := m.m.View().LoginOf(*t); ok {
		image.Login = wire.LoginToProto(wire.LoginFromData(login.Newest().Data))
	}
	req := &pb.PrepareImageRequest{Image: image, PullChosen: c.PullChosen, Manager: m.m.cfg.AdvertiseAddr}
	stream, err := pb.NewImagesClient(target).PrepareImage(ctx, req)
	if err != nil {
		return err
	}
	for {
		progress, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		_ = m.client.Send(&pb.MoveVolumeProgress{Copied: uint64(progress.GetDone())}) // ctx ends with the client
	}
}
