package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/linux/procs"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// mover carries out one attempt of a move. The data passes through this manager.
type mover struct {
	*relayServer
	state.BeginMove
	request  *pb.MoveVolumeRequest
	client   pb.Relay_MoveVolumeServer
	from, to string // the names of the nodes
}

func (s *relayServer) MoveVolume(req *pb.MoveVolumeRequest, client pb.Relay_MoveVolumeServer) error {
	ctx := client.Context()
	if err := model.ValidateVolumeName(req.GetName()); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	if err := s.m.Linearize(ctx); err != nil {
		return err
	}
	to, err := s.findNode(req.GetTo())
	if err != nil {
		return err
	}
	v := s.m.View()
	begin, err := scheduler.PlanMove(v, req.GetName(), to, req.GetForce(), time.Now())
	m := mover{s, begin, req, client, volumeplacement.In(v).Name(begin.From), to.Name()}
	switch source, _ := v.Volume(req.GetName(), m.From); {
	case err != nil:
	case m.From != m.To:
		err = m.run(ctx)
	case source.MovesTo != "":
		m.say("cancelling the move: volume %s stays on %s", source.Name, m.from)
		err = m.write(ctx, state.EndMove{From: m.From, Generation: source.Move})
	default:
		m.say("volume %s is on %s already", source.Name, m.from)
	}
	if err != nil {
		why := status.Convert(err).Message()
		return status.Errorf(codes.FailedPrecondition, "cannot move volume %s: %s", req.GetName(), why)
	}
	var services []string
	for _, sl := range s.m.View().SlotsOnVolumes(m.To, m.Volumes) {
		if svc, _ := v.Service(sl.Service); !svc.Removing && !svc.Spec.Mode.IsJob() {
			services = append(services, string(sl.Service))
		}
	}
	return client.Send(&pb.MoveVolumeProgress{Services: slices.Compact(services)})
}

func (m mover) say(format string, args ...any) {
	_ = m.client.Send(&pb.MoveVolumeProgress{Text: fmt.Sprintf(format, args...)}) // the context ends with the client
}

func (m mover) write(ctx context.Context, c state.Command) error {
	return accessServer{m: m.m}.write(ctx, c)
}

func (m mover) run(ctx context.Context) error {
	defer procs.Copying()()
	source, err := m.dial(ctx, m.From)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := m.dial(ctx, m.To)
	if err != nil {
		return err
	}
	defer target.Close()
	if err := m.prepare(ctx, source, target); err != nil {
		return err
	}
	tasks := volumeplacement.In(m.m.View()).Movers(m.BeginMove)
	lasting := context.WithoutCancel(ctx) // the tasks must start again even if the client has gone
	if err = m.write(lasting, m.BeginMove); err == nil {
		err = m.awaitStop(ctx)
	}
	for _, name := range m.Volumes {
		if err == nil {
			err = m.copy(ctx, name, source, target)
		}
	}
	end := m.write(lasting, state.EndMove{From: m.From, Generation: m.Generation, Arrived: err == nil})
	switch {
	case end != nil:
		return fmt.Errorf("%s: run the command again", status.Convert(cmp.Or(err, end)).Message())
	case err != nil:
		return fmt.Errorf("%s: it stays on %s", status.Convert(err).Message(), m.from)
	}
	// The target asks for its generation and stores it, in case the managers are restored before its session brings it.
	_, _ = pb.NewImagesClient(target).CheckVolumes(ctx, &pb.VolumeNames{Names: m.Volumes})
	m.chooseFolders(ctx, tasks)
	names := strings.Join(m.Volumes, " ")
	m.say("moved to %s; `swarmnet --node %s volume rm %s` deletes the outdated copy", m.to, m.from, names)
	return nil
}

// prepare does all that can be done while the tasks run. It checks again after the pulls, which may take long.
func (m mover) prepare(ctx context.Context, source, target grpc.ClientConnInterface) error {
	if err := m.checkNodes(ctx, source, target); err != nil {
		return err
	}
	if err := m.prepareImages(ctx, target); err != nil {
		return err
	}
	if err := m.checkNodes(ctx, source, target); err != nil {
		return err
	}
	return m.checkPlan()
}

// checkPlan returns an error if the request would not lead to the same move now.
func (m mover) checkPlan() error {
	to, err := m.findNode(string(m.To))
	if err != nil {
		return err
	}
	now, err := scheduler.PlanMove(m.m.View(), m.request.GetName(), to, m.request.GetForce(), time.Now())
	if err != nil {
		return err
	}
	if now.From != m.From || !slices.Equal(now.Volumes, m.Volumes) {
		return errors.New("its node or its services have changed meanwhile: run the command again")
	}
	return nil
}

func (m mover) checkNodes(ctx context.Context, source, target grpc.ClientConnInterface) error {
	if err := m.checkNode(ctx, source, m.from); err != nil {
		return err
	}
	if err := m.checkNode(ctx, target, m.to); err != nil {
		return err
	}
	return m.checkBinds(ctx, volumeplacement.In(m.m.View()).Movers(m.BeginMove))
}

// checkNode looks for obstacles that only a node knows, before any task stops.
func (m mover) checkNode(ctx context.Context, node grpc.ClientConnInterface, name string) error {
	volumes, err := pb.NewImagesClient(node).ListVolumes(ctx, &pb.ListVolumesRequest{})
	if err != nil {
		return err
	}
	sandboxes, err := pb.NewLocalClient(node).ListSandboxes(ctx, &pb.ListSandboxesRequest{All: true})
	for _, v := range volumes.GetVolumes() {
		if !slices.Contains(m.Volumes, v.GetName()) {
			continue
		}
		if device := v.GetOptions().GetDevice(); device != "" {
			return fmt.Errorf("on %s, volume %s is the device %s", name, v.GetName(), device)
		}
		for _, sb := range sandboxes.GetSandboxes() {
			if user := sb.GetSpec().GetName(); sb.GetService() == "" && slices.Contains(v.GetUsers(), user) {
				return fmt.Errorf("container %s on %s mounts volume %s: remove it first", user, name, v.GetName())
			}
		}
	}
	return err
}

// awaitStop waits until the tasks on the source have ended.
func (m mover) awaitStop(ctx context.Context) error {
	for _, t := range m.m.View().TasksOnVolumes(m.From, m.Volumes) {
		m.say("stopping %s", t.SlotName())
	}
	for {
		changed := m.m.Changed()
		v := m.m.View()
		if c, _ := v.Volume(m.Volumes[0], m.From); c.Move != m.Generation {
			return errors.New("another command has ended the move, or taken it over")
		}
		if n, _ := v.Node(m.From); n.Status.State != model.NodeReady {
			return fmt.Errorf("node %s is %s", m.from, n.Status.State)
		}
		if v.TasksOnVolumes(m.From, m.Volumes) == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// copy transfers one volume. The import begins first: a later one of the same name makes it fail, so an attempt that
// was taken over cannot deliver old data.
func (m mover) copy(ctx context.Context, name string, source, target grpc.ClientConnInterface) error {
	on := func(node string, err error) error { return fmt.Errorf("%s: %s", node, status.Convert(err).Message()) }
	m.say("copying %s from %s to %s", name, m.from, m.to)
	list, err := pb.NewImagesClient(source).ListVolumes(ctx, &pb.ListVolumesRequest{Name: name})
	if err != nil {
		return on(m.from, err)
	}
	start := &pb.ImportVolumeStart{Name: name, Force: true, Generation: m.Generation}
	for _, v := range list.GetVolumes() {
		start.Labels = v.GetOptions().GetLabels()
	}
	in, err := pb.NewTransferClient(target).ImportVolume(ctx)
	if err != nil {
		return on(m.to, err)
	}
	_ = in.Send(&pb.VolumePart{Start: start}) // CloseAndRecv has the reason of a failure
	_, _ = in.Header()
	out, err := pb.NewTransferClient(source).ExportVolume(ctx, &pb.ExportVolumeRequest{Name: name, Verify: true})
	if err == nil {
		err = m.pass(in, out)
	}
	if err != nil {
		return on(m.from, err)
	}
	result, err := in.CloseAndRecv()
	if err != nil {
		return on(m.to, err)
	}
	if result.GetFormer() != "" {
		m.say("the former files of %s on %s are now in volume %s", name, m.to, result.GetFormer())
	}
	return nil
}

// pass forwards an export until it ends or the import fails. It returns the error of the export.
func (m mover) pass(in pb.Transfer_ImportVolumeClient, out pb.Transfer_ExportVolumeClient) error {
	copied, told := uint64(0), time.Now()
	verifying := false
	for {
		part, err := out.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil || in.Send(part) != nil {
			return err
		}
		copied += uint64(len(part.GetData()))
		if time.Since(told) > time.Second/4 {
			_ = m.client.Send(&pb.MoveVolumeProgress{Copied: copied})
			told = time.Now()
		}
		if copyEnded := part.GetVerifying() || len(part.GetListing()) > 0; copyEnded && !verifying {
			verifying = true
			m.say("verifying the copy")
		}
	}
}
