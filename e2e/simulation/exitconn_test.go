package simulation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// request is a call that waits to be served.
type request struct {
	ctx     context.Context
	from    *command
	method  string
	in, out proto.Message
	done    chan error
}

func (r *request) sortKey() string {
	encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(r.in)
	return r.method + string(encoded)
}

func (r *request) mayBlock() bool {
	return r.method != pb.Control_GetService_FullMethodName && r.method != pb.Control_ListTasks_FullMethodName
}

// polls reports whether the request reads the progress of a change that its command has stored.
func (r *request) polls() bool {
	switch in := r.in.(type) {
	case *pb.ObjectRef:
		reads := r.method == pb.Control_GetService_FullMethodName || r.method == pb.Control_GetNode_FullMethodName
		return reads && r.from.stored[in.GetRef()]
	case *pb.ListTasksRequest:
		return r.from.stored[in.GetService()]
	}
	return r.method == pb.Control_WaitService_FullMethodName
}

// Invoke queues a request. A command is its own connection.
func (c *command) Invoke(ctx context.Context, method string, in, out any, _ ...grpc.CallOption) error {
	r := &request{ctx, c, method, in.(proto.Message), out.(proto.Message), make(chan error, 1)}
	c.s.server.enqueue(r)
	return <-r.done
}

// NewStream refuses as for the read-only role, so that a deploy skips the managers' check.
func (c *command) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, status.Error(codes.PermissionDenied, "the simulation has no streams")
}

// server serves requests one at a time, in an order that does not depend on Go's scheduler.
type server struct {
	leaderBackend
	s        *story
	api      *controlapi.Server
	handlers map[string]grpc.MethodHandler
	changed  chan struct{}

	mu    sync.Mutex
	queue []*request
}

func newServer(s *story) *server {
	v := &server{
		leaderBackend: leaderBackend{g: s.group}, s: s,
		handlers: map[string]grpc.MethodHandler{}, changed: make(chan struct{}),
	}
	v.api = controlapi.New(v)
	for _, m := range pb.Control_ServiceDesc.Methods {
		v.handlers["/"+pb.Control_ServiceDesc.ServiceName+"/"+m.MethodName] = m.Handler
	}
	return v
}

func (v *server) Raft() raftnode.Status    { return raftnode.Status{} }
func (v *server) AsOf() time.Time          { return time.Now() }
func (v *server) Retained() uint64         { return 0 }
func (v *server) Changed() <-chan struct{} { return v.changed }

// Propose replaces the random ids of secrets.
func (v *server) Propose(ctx context.Context, actor string, cmds ...state.Command) ([]state.Result, error) {
	if put, ok := cmds[0].(state.PutSecret); ok {
		put.Secret.Versions[0].ID = model.SecretID(v.s.id("secret"))
	}
	if v.g.leader == nil {
		return v.g.commit(cmds), nil // the call began before the election, and would outlast it
	}
	return v.leaderBackend.Propose(ctx, actor, cmds...)
}

// announceChange wakes the calls that wait for a new state.
func (v *server) announceChange() {
	old := v.changed
	v.changed = make(chan struct{})
	close(old)
}

func (v *server) enqueue(requests ...*request) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.queue = append(v.queue, requests...)
}

// serve answers requests until all clients sleep. During an election, polls fail and other requests wait.
func (v *server) serve() {
	var held []*request
	for synctest.Wait(); len(v.queue) > 0; {
		batch := v.queue
		v.queue = nil
		slices.SortFunc(batch, func(a, b *request) int {
			return cmp.Or(cmp.Compare(a.from.number, b.from.number), cmp.Compare(a.sortKey(), b.sortKey()))
		})
		for _, r := range batch {
			switch {
			case r.ctx.Err() != nil:
				r.done <- status.FromContextError(r.ctx.Err()).Err()
			case v.g.leader != nil && r.mayBlock():
				go func() { r.done <- v.answer(r) }()
			case v.g.leader != nil:
				r.done <- v.answer(r)
			case r.polls():
				r.done <- status.Error(codes.Unavailable, "the managers have no leader")
			default:
				held = append(held, r)
			}
			synctest.Wait()
		}
	}
	v.enqueue(held...)
}

func (v *server) answer(r *request) error {
	switch r.method {
	case pb.Images_ResolveImage_FullMethodName:
		return v.resolveImage(r)
	case pb.ImageTags_GetTag_FullMethodName, pb.Local_ListNetworks_FullMethodName:
		return nil // no image was loaded, and the node has no networks of its own
	}
	handle := v.handlers[r.method]
	if handle == nil {
		return status.Error(codes.Unimplemented, r.method)
	}
	ctx := metadata.NewIncomingContext(r.ctx, metadata.Pairs("swarmnet-request-id", fmt.Sprint(r.from.number)))
	decode := func(to any) error {
		proto.Merge(to.(proto.Message), r.in)
		return nil
	}
	reply, err := handle(v.api, ctx, decode, nil)
	if err != nil {
		return err
	}
	proto.Merge(r.out, reply.(proto.Message))
	switch r.method {
	case pb.Control_CreateService_FullMethodName, pb.Control_UpdateService_FullMethodName,
		pb.Control_RollbackService_FullMethodName:
		r.from.submitted(reply.(*pb.Service))
	case pb.Control_RemoveService_FullMethodName:
		r.from.stored[r.in.(*pb.ObjectRef).GetRef()] = true
	case pb.Control_UpdateNode_FullMethodName:
		r.from.stored[reply.(*pb.Node).GetId()] = true
	}
	return nil
}

func digestOfPush(number int) string { return fmt.Sprintf("sha256:%064x", number) }

const loginRefusal = "the registry denies access"

// refuseLogin answers as a daemon does. Once it has pulled the tag, it offers its copy with the refusal.
func (v *server) refuseLogin(r *request) error {
	r.from.loginRefused = true
	if len(v.s.programs.images) == 0 {
		return wire.Failed(model.CauseDenied, loginRefusal)
	}
	proto.Merge(r.out, &pb.ResolveImageResponse{
		Digest: digestOfPush(0), Warning: loginRefusal + ": the version on this node is used",
		RegistryError: loginRefusal, RegistryCause: string(model.CauseDenied),
	})
	return nil
}

// resolveImage plays the registry. The command has then asked for that digest.
func (v *server) resolveImage(r *request) error {
	if v.s.programs.registryDown {
		return errRegistry
	}
	if v.s.loginRefused {
		return v.refuseLogin(r)
	}
	digest := digestOfPush(v.s.pushes)
	r.out.(*pb.ResolveImageResponse).Digest = digest
	r.out.(*pb.ResolveImageResponse).Volumes = &pb.VolumeNames{}
	for i := range r.from.goals {
		r.from.goals[i].digest = digest
	}
	return nil
}
