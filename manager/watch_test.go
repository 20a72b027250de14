package manager

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/planner"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// alone is a manager without a group: entries are applied directly.
type alone struct {
	*Manager
	control *controlapi.Server
	now     time.Time
	entries uint64
	newest  *state.State
	history map[uint64]*state.State // by revision
}

// failer is a *testing.T or a *rapid.T.
type failer interface {
	Helper()
	Fatal(...any)
	Fatalf(string, ...any)
}

func newAlone(t failer, ring *ring[state.Event]) *alone {
	a := &alone{Manager: &Manager{replica: newReplica()}, now: time.Unix(1e9, 0), newest: state.New(), history: map[uint64]*state.State{}}
	if ring != nil {
		a.replica.changes = ring
	}
	a.control = controlapi.New(a)
	a.apply(t, state.CreateCluster{Cluster: model.Cluster{
		ID: derived[model.ClusterID]("cluster"), Spec: model.DefaultClusterSpec(), FeatureLevel: version.FeatureLevel,
	}})
	return a
}

func derived[T ~string](name string) T { return T(model.DeriveID(name)) }

func (a *alone) Linearize(context.Context) error { return nil }

// apply applies one entry with several commands.
func (a *alone) apply(t failer, cmds ...state.Command) {
	t.Helper()
	data, err := state.EncodeBatch(state.Batch{At: a.now, Commands: cmds})
	if err != nil {
		t.Fatal(err)
	}
	a.entries++
	e := raftnode.Entry{Index: a.entries, Data: data}
	e.ID[0], e.ID[1] = byte(a.entries), byte(a.entries>>8)
	if _, err := a.replica.Apply([]raftnode.Entry{e}); err != nil {
		t.Fatal(err)
	}
	for _, c := range cmds {
		a.newest, _, _ = state.Apply(a.newest, c, state.Meta{At: a.now})
		a.history[a.newest.Revision()] = a.newest
	}
	if got := a.View().Revision(); got != a.newest.Revision() {
		t.Fatalf("revision %d, want %d", got, a.newest.Revision())
	}
}

// change applies a random change by a user, a node or the planners.
func (a *alone) change(t *rapid.T) {
	pick := func(what string, n int) int { return rapid.IntRange(0, n-1).Draw(t, what) }
	name, net := fmt.Sprint("name", pick("name", 4)), derived[model.NetworkID]("net")
	node, service := derived[model.NodeID](name), derived[model.ServiceID](name)
	spec := model.ServiceSpec{
		Name: name, Replicas: uint32(pick("replicas", 4)),
		Task: model.TaskSpec{Command: []string{"a"}, Env: []string{fmt.Sprint("V=", pick("env", 3))}},
	}
	if _, ok := a.newest.Network(net); ok && pick("attached", 2) == 0 {
		spec.Networks = []model.NetworkAttachment{{Network: net}}
	}
	a.now = a.now.Add(time.Second)
	switch pick("change", 10) {
	case 0:
		a.apply(t, state.CreateNode{Node: model.Node{ID: node, Spec: model.NodeSpec{Name: name}}}, state.OpenSession{Node: node, Manager: node, NewEpoch: true})
	case 1:
		a.apply(t, state.RemoveNode{ID: node, Force: true})
	case 2:
		a.apply(t, state.CreateNetwork{Network: model.Network{ID: net, Spec: model.NetworkSpec{Name: "net", Driver: model.DriverOverlay}}})
	case 3:
		a.apply(t, state.CreateService{Service: model.Service{ID: service, Spec: spec}})
	case 4:
		a.apply(t, state.UpdateService{ID: service, Spec: spec})
	case 5:
		a.apply(t, state.RemoveService{ID: service}, state.RemoveNetwork{ID: net})
	case 6: // this causes no events
		n, _ := a.newest.Node(node)
		a.apply(t, state.Acknowledge{Node: node, Epoch: n.Epoch, Revision: a.newest.Revision()})
	case 7:
		var reports []state.Command
		for v := range a.newest.Tasks() {
			if v.Node != "" && !v.Status.State.Terminal() {
				st := model.TaskRunning
				if v.Desired >= model.DesireShutdown || pick("fails", 4) == 0 {
					st = model.TaskFailed
				}
				reports = append(reports, state.UpdateTaskStatus{Task: v.ID, Node: v.Node, Status: model.TaskStatus{State: st, At: a.now}})
			}
		}
		a.apply(t, reports...)
	default:
		if cmds := planner.Plan(a.newest, a.now); len(cmds) > 0 {
			a.apply(t, cmds...)
		}
	}
}

// copied is a client's copy of an object. m is nil if the object has changed again, so that a later event has it.
type copied struct {
	updated uint64
	m       proto.Message
}

// follower is a client that keeps a copy of all objects.
type follower struct {
	*alone
	objects map[string]copied // by kind and id
	listed  map[string]uint64 // by kind: revision of the list
	last    *pb.Event         // last event; nil after a list
}

type object interface {
	proto.Message
	GetId() string
	GetMeta() *pb.Meta
}

// normal returns the object without the fields that change without an event.
func normal(m object) proto.Message {
	m = proto.Clone(m).(object)
	switch m := m.(type) {
	case *pb.Node:
		m.Applied = 0
	case *pb.Service:
		m.Status = nil
	}
	return m
}

// kinds has a function for each kind of objects that returns a page, and one that returns the objects of a state.
var kinds = map[string]struct {
	page func(*alone, uint32, string) (objects []object, revision uint64, next string, err error)
	all  func(*state.State) []object
}{
	"node": {func(a *alone, size uint32, token string) ([]object, uint64, string, error) {
		r, err := a.control.ListNodes(context.Background(), &pb.ListNodesRequest{PageSize: size, PageToken: token})
		return objectsOf(r.GetNodes()), r.GetRevision(), r.GetNextPageToken(), err
	}, func(s *state.State) []object { return convert(slices.Collect(s.Nodes()), wire.NodeToProto) }},
	"network": {func(a *alone, size uint32, token string) ([]object, uint64, string, error) {
		r, err := a.control.ListNetworks(context.Background(), &pb.ListNetworksRequest{PageSize: size, PageToken: token})
		return objectsOf(r.GetNetworks()), r.GetRevision(), r.GetNextPageToken(), err
	}, func(s *state.State) []object { return convert(slices.Collect(s.Networks()), wire.NetworkToProto) }},
	"service": {func(a *alone, size uint32, token string) ([]object, uint64, string, error) {
		r, err := a.control.ListServices(context.Background(), &pb.ListServicesRequest{PageSize: size, PageToken: token})
		return objectsOf(r.GetServices()), r.GetRevision(), r.GetNextPageToken(), err
	}, func(s *state.State) []object {
		live := slices.DeleteFunc(slices.Collect(s.Services()), func(v model.Service) bool { return v.Removing })
		return convert(live, wire.ServiceToProto)
	}},
	"task": {func(a *alone, size uint32, token string) ([]object, uint64, string, error) {
		r, err := a.control.ListTasks(context.Background(), &pb.ListTasksRequest{PageSize: size, PageToken: token})
		return objectsOf(r.GetTasks()), r.GetRevision(), r.GetNextPageToken(), err
	}, func(s *state.State) []object { return convert(slices.Collect(s.Tasks()), wire.TaskToProto) }},
	"endpoint": {func(a *alone, size uint32, token string) ([]object, uint64, string, error) {
		r, err := a.control.ListEndpoints(context.Background(), &pb.ListEndpointsRequest{PageSize: size, PageToken: token})
		return objectsOf(r.GetEndpoints()), r.GetRevision(), r.GetNextPageToken(), err
	}, func(s *state.State) []object { return convert(slices.Collect(s.Endpoints()), wire.EndpointToProto) }},
}

func objectsOf[M object](in []M) (out []object) {
	for _, m := range in {
		out = append(out, m)
	}
	return out
}

func convert[T any, M object](in []T, to func(T) M) (out []object) {
	for _, v := range in {
		out = append(out, to(v))
	}
	return out
}

// list reads all objects in pages of random sizes, while the state changes. All pages must show one revision.
func (f *follower) list(t *rapid.T) {
	f.objects, f.listed, f.last = map[string]copied{}, map[string]uint64{}, nil
	for _, kind := range []string{"node", "network", "service", "task", "endpoint"} {
		var got []object
		for token := ""; ; {
			page, revision, next, err := kinds[kind].page(f.alone, rapid.Uint32Range(0, 3).Draw(t, "page size"), token)
			if err != nil {
				t.Fatal(err)
			}
			if token != "" && revision != f.listed[kind] {
				t.Fatalf("a page of revision %d after one of %d", revision, f.listed[kind])
			}
			got, f.listed[kind], token = append(got, page...), revision, next
			if token == "" {
				break
			}
			f.change(t)
		}
		want := kinds[kind].all(f.history[f.listed[kind]])
		if !slices.EqualFunc(got, want, func(a, b object) bool { return proto.Equal(normal(a), normal(b)) }) {
			t.Fatalf("the list of revision %d has %v, want %v", f.listed[kind], got, want)
		}
		for _, m := range got {
			f.objects[kind+" "+m.GetId()] = copied{m.GetMeta().GetUpdated(), normal(m)}
		}
	}
}

// cutStream is a stream of events that calls send until that returns an error.
type cutStream struct {
	grpc.ServerStream
	ctx  context.Context
	send func(*pb.Event) error
}

func (s *cutStream) Context() context.Context { return s.ctx }
func (s *cutStream) Send(e *pb.Event) error   { return s.send(e) }

// position returns the revision after which the client continues, and how many events of that revision it still needs.
func (f *follower) position() (since uint64, remaining uint32) {
	if f.last != nil {
		return f.last.GetRevision(), f.last.GetRemaining()
	}
	since = math.MaxUint64
	for _, r := range f.listed {
		since = min(since, r)
	}
	return since, 0
}

// upToDate reports whether the client has seen the newest event.
func (f *follower) upToDate() bool {
	since, remaining := f.position()
	events, _, _, err := f.Changes(f.Retained())
	newest := f.Retained() // a large revision can empty the ring
	if len(events) > 0 {
		newest = events[len(events)-1].Revision
	}
	return err == nil && remaining == 0 && newest <= since
}

// follow receives events, at most a given number, and is then cut off. If they are no longer retained, it lists again.
func (f *follower) follow(t *rapid.T, most int) {
	ctx, cut := context.WithCancel(context.Background())
	defer cut()
	req := &pb.EventsRequest{Objects: true}
	req.Since, req.Remaining = f.position()
	err := f.control.Events(req, &cutStream{ctx: ctx, send: func(e *pb.Event) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		f.take(t, req, e)
		if rapid.IntRange(0, 5).Draw(t, "meanwhile") == 0 {
			f.change(t)
		}
		most--
		if most == 0 || f.upToDate() {
			cut()
		}
		return nil
	}})
	switch {
	case status.Code(err) == codes.OutOfRange:
		f.list(t)
	case ctx.Err() == nil:
		t.Fatalf("the stream ended: %v", err)
	}
}

// take applies an event to the copy, and compares it with the managers' state whenever a revision is complete.
func (f *follower) take(t *rapid.T, req *pb.EventsRequest, e *pb.Event) {
	switch last := f.last; {
	case last.GetRemaining() > 0 && (e.GetRevision() != last.GetRevision() || e.GetRemaining() != last.GetRemaining()-1),
		last.GetRemaining() == 0 && e.GetRevision() <= max(last.GetRevision(), req.GetSince()):
		t.Fatalf("after %v comes %v", last, e)
	}
	f.last = e
	key := e.GetKind() + " " + e.GetId()
	if e.GetRevision() > f.listed[e.GetKind()] && e.GetKind() != "cluster" {
		var m object
		for _, o := range []object{e.GetNode(), e.GetNetwork(), e.GetService(), e.GetTask(), e.GetEndpoint()} {
			if o.ProtoReflect().IsValid() {
				m = o
			}
		}
		switch {
		case e.GetAction() == "remove" || e.GetService().GetRemoving():
			delete(f.objects, key)
		case m == nil:
			f.objects[key] = copied{updated: e.GetRevision()}
		default:
			f.objects[key] = copied{e.GetRevision(), normal(m)}
		}
	}
	if e.GetRemaining() == 0 {
		for _, r := range f.listed {
			if e.GetRevision() < r {
				return
			}
		}
		f.compare(t, e.GetRevision(), false)
	}
}

// compare compares the copy with the managers' state at a revision. Unless whole is set, the copy may lack the contents
// of objects that have changed again since.
func (f *follower) compare(t *rapid.T, revision uint64, whole bool) {
	found := 0
	for kind, k := range kinds {
		for _, want := range k.all(f.history[revision]) {
			got, ok := f.objects[kind+" "+want.GetId()]
			if !ok || got.updated != want.GetMeta().GetUpdated() || got.m != nil && !proto.Equal(got.m, normal(want)) || whole && got.m == nil {
				t.Fatalf("at revision %d the client has %v (%t), want %v", revision, got, ok, want)
			}
			found++
		}
	}
	for key, got := range f.objects {
		removing := strings.HasPrefix(key, "service ") && got.m == nil // a later event says that it is being removed
		if !removing {
			found--
		} else if v, ok := f.history[revision].Service(model.ServiceID(key[len("service "):])); ok && !v.Removing {
			found--
		}
	}
	if found != 0 {
		t.Fatalf("at revision %d the client has other objects than the managers: %v", revision, f.objects)
	}
}

// TestFollow lets a client list all objects and follow the events, while random changes happen. The client is cut off at
// random and continues after the last event that it has seen. It must miss and repeat nothing, and have what the
// managers have at each revision.
func TestFollow(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		room := rapid.SampledFrom([]int{4, 20, 10_000}).Draw(t, "events kept")
		f := &follower{alone: newAlone(t, newRing[state.Event](room, 1<<20, 0))}
		for range rapid.IntRange(0, 30).Draw(t, "changes before") {
			f.change(t)
		}
		f.list(t)
		for range rapid.IntRange(1, 20).Draw(t, "streams") {
			for range rapid.IntRange(0, 5).Draw(t, "changes between") {
				f.change(t)
			}
			if !f.upToDate() {
				f.follow(t, rapid.IntRange(1, 30).Draw(t, "events"))
			}
		}
		for !f.upToDate() {
			f.follow(t, math.MaxInt)
		}
		f.compare(t, f.newest.Revision(), true)
	})
}

// TestSinceARevision shows that a client that knows only revisions gets all events after one.
func TestSinceARevision(t *testing.T) {
	a := newAlone(t, nil)
	a.apply(t, state.CreateService{Service: model.Service{ID: derived[model.ServiceID]("s"), Spec: model.ServiceSpec{Name: "s", Replicas: 3, Task: model.TaskSpec{Command: []string{"a"}}}}})
	since := a.newest.Revision()
	a.apply(t, planner.Plan(a.newest, a.now)...)
	want, _, _, err := a.Changes(since)
	if err != nil || len(want) < 3 {
		t.Fatalf("%d events, %v", len(want), err)
	}
	ctx, cut := context.WithCancel(t.Context())
	var got []string
	a.control.Events(&pb.EventsRequest{Since: since}, &cutStream{ctx: ctx, send: func(e *pb.Event) error { //nolint:errcheck // it ends because it is cut
		got = append(got, e.GetId())
		if len(got) == len(want) {
			cut()
		}
		if e.GetObject() != nil {
			t.Errorf("an object that was not requested: %v", e)
		}
		return nil
	}})
	if !slices.EqualFunc(got, want, func(id string, e state.Event) bool { return id == e.ID }) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestLargeListFitsDefaultClients lists tasks that together exceed what a gRPC client accepts by default. A client that
// knows no pages gets all of them in one message.
func TestLargeListFitsDefaultClients(t *testing.T) {
	const tasks, limit = 50, 4 << 20
	a := newAlone(t, nil)
	spec := model.ServiceSpec{Name: "large", Replicas: tasks, Task: model.TaskSpec{Command: []string{"a"}, Env: []string{"K=" + strings.Repeat("x", 100_000)}}}
	a.apply(t, state.CreateService{Service: model.Service{ID: derived[model.ServiceID]("s"), Spec: spec}})
	a.apply(t, planner.Plan(a.newest, a.now)...)
	old, err := a.control.ListTasks(t.Context(), &pb.ListTasksRequest{})
	if err != nil || len(old.GetTasks()) != tasks || old.GetNextPageToken() != "" || proto.Size(old) < limit {
		t.Fatalf("without pages: %d tasks in %d octets, %v", len(old.GetTasks()), proto.Size(old), err)
	}
	got := 0
	for req := (&pb.ListTasksRequest{PageSize: 1000}); ; {
		r, err := a.control.ListTasks(t.Context(), req)
		if err != nil || proto.Size(r) >= limit {
			t.Fatalf("a page of %d octets, %v", proto.Size(r), err)
		}
		got += len(r.GetTasks())
		req.PageToken = r.GetNextPageToken()
		if req.PageToken == "" {
			break
		}
	}
	if got != tasks {
		t.Errorf("%d tasks, want %d", got, tasks)
	}
	gone := fmt.Sprintf("%d.3", a.newest.Revision()-1)
	if _, err := a.control.ListTasks(t.Context(), &pb.ListTasksRequest{PageSize: 3, PageToken: gone}); status.Code(err) != codes.OutOfRange {
		t.Errorf("a page of a revision that is not kept: %v", err)
	}
	for _, token := range []string{"x", "1", "1.-1", "1.2.3"} {
		if _, err := a.control.ListTasks(t.Context(), &pb.ListTasksRequest{PageToken: token}); status.Code(err) != codes.InvalidArgument {
			t.Errorf("page token %q: %v", token, err)
		}
	}
}
