package controlapi_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/dispatcher"
	"github.com/swarmnet/swarmnet/manager/planner"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// secretCluster is a Backend that plans after each change. Its nodes are "new", "idle" and "third".
type secretCluster struct {
	controlapi.Backend
	t      *testing.T
	api    *controlapi.Server
	s      *state.State
	now    time.Time
	events []state.Event
}

func nodeID(name string) model.NodeID { return model.NodeID(model.DeriveID(name)) }

func newSecretCluster(t *testing.T) *secretCluster {
	c := &secretCluster{t: t, s: state.New(), now: time.Now()}
	c.api = controlapi.New(c)
	cluster := model.Cluster{ID: model.ClusterID(model.NewID()), Spec: model.DefaultClusterSpec()}
	c.apply(state.CreateCluster{Cluster: cluster}, state.RaiseLevel{Level: version.FeatureLevel})
	for _, name := range []string{"new", "idle", "third"} {
		d := model.NodeDescription{Hostname: name, FeatureLevel: version.FeatureLevel, Containerd: "2"}
		c.apply(state.CreateNode{Node: model.Node{ID: nodeID(name)}},
			state.OpenSession{Node: nodeID(name), Manager: nodeID("new"), NewEpoch: true, Description: d})
	}
	return c
}

func (c *secretCluster) View() *state.State              { return c.s }
func (c *secretCluster) Linearize(context.Context) error { return nil }
func (c *secretCluster) Changed() <-chan struct{}        { return nil }

func (c *secretCluster) Propose(_ context.Context, _ string, cmds ...state.Command) ([]state.Result, error) {
	results := c.apply(cmds...)
	c.apply(planner.Plan(c.s, c.now)...)
	return results, c.s.Check()
}

func (c *secretCluster) apply(cmds ...state.Command) (results []state.Result) {
	for _, cmd := range cmds {
		next, r, changes := state.Apply(c.s, cmd, state.Meta{At: c.now})
		c.s, results = next, append(results, r)
		for _, change := range changes {
			c.events = append(c.events, change.Event())
		}
	}
	return results
}

// settle lets the nodes start and stop their tasks until the rollouts have ended.
func (c *secretCluster) settle() {
	for range 20 {
		for t := range c.s.Tasks() {
			report := state.UpdateTaskStatus{Task: t.ID, Node: t.Node}
			switch t.Desired {
			case model.DesireReady:
				report.Status = model.TaskStatus{State: model.TaskPreparing, Message: model.ReadyMessage}
			case model.DesireRunning:
				report.Status.State = model.TaskRunning
			case model.DesireShutdown, model.DesireRemove:
				report.Status.State = model.TaskShutdown
			}
			c.apply(report)
		}
		for n := range c.s.Nodes() {
			c.apply(state.Acknowledge{Node: n.ID, Epoch: n.Epoch, Revision: c.s.Revision()})
		}
		c.now = c.now.Add(10 * time.Second)
		c.apply(planner.Plan(c.s, c.now)...)
	}
}

// wants checks that err is nil for an empty text, and has the text otherwise.
func (c *secretCluster) wants(text string) func(any, error) {
	return func(_ any, err error) {
		c.t.Helper()
		if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
			c.t.Fatalf("got %v, want %q", err, text)
		}
	}
}

// put gives the secret db a content, and checks the outcome and the updated services.
func (c *secretCluster) put(data, want string, req *pb.PutSecretRequest) {
	c.t.Helper()
	req.Name, req.Data = "db", []byte(data)
	m, err := c.api.PutSecret(c.t.Context(), req)
	got := strings.TrimPrefix(m.GetOutcome().String(), "PUT_SECRET_OUTCOME_")
	for _, s := range m.GetServices() {
		got += " " + s.GetSpec().GetName()
	}
	if err != nil || got != want {
		c.t.Fatalf("put %q: got %s, %v; want %s", data, got, err, want)
	}
}

// create makes a service on the node "new" with the secret db.
func (c *secretCluster) create(name string, change func(*pb.CreateServiceRequest)) (*pb.Service, error) {
	req := &pb.CreateServiceRequest{Spec: &pb.ServiceSpec{Name: name, Replicas: 1, Task: &pb.TaskSpec{
		Container: &pb.Container{Image: "r.example/app"}, Secrets: []*pb.SecretRef{{Name: "db", Env: "DB"}},
		Placement: &pb.Placement{Constraints: []string{"node.hostname==new"}},
	}}}
	if change != nil {
		change(req)
	}
	return c.api.CreateService(c.t.Context(), req)
}

func (c *secretCluster) update(name, path string, task *pb.TaskSpec) {
	c.t.Helper()
	c.wants("")(c.api.UpdateService(c.t.Context(), &pb.UpdateServiceRequest{
		Ref: name, Spec: &pb.ServiceSpec{Task: task}, UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{path}},
	}))
}

// has checks the contents of the versions of db, and the content that a service's spec names.
func (c *secretCluster) has(versions, service, content string) {
	c.t.Helper()
	db, _ := c.s.SecretByName(model.KindSecret, "db")
	var all []string
	for _, v := range db.Versions {
		all = append(all, string(v.Data))
	}
	svc, _ := c.s.ServiceByName(service)
	v, _ := db.Version(svc.Spec.Task.Secrets[0].Version)
	if strings.Join(all, " ") != versions || string(v.Data) != content {
		c.t.Fatalf("the versions are %v, and %s has %q; want %s and %q", all, service, v.Data, versions, content)
	}
}

// sent reports whether a node's assignments have a text.
func (c *secretCluster) sent(node, text string) bool {
	return strings.Contains(fmt.Sprint(wire.AssignmentSetToProto(dispatcher.Assignments(c.s, nodeID(node)))), text)
}

func TestANewVersionRollsOutAndBack(t *testing.T) {
	c := newSecretCluster(t)
	c.wants("secret db does not exist")(c.create("web", nil))
	c.put("one", "CREATED", &pb.PutSecretRequest{DryRun: true})
	c.put("one", "CREATED", &pb.PutSecretRequest{})
	c.wants("")(c.create("web", nil))
	c.settle()
	revision := c.s.Revision()
	c.put("one", "UNCHANGED", &pb.PutSecretRequest{})
	c.put("two", "NEW_VERSION web", &pb.PutSecretRequest{DryRun: true})
	if c.s.Revision() != revision {
		t.Error("the same content or a dry run has changed the state")
	}

	c.put("two", "NEW_VERSION web", &pb.PutSecretRequest{})
	c.settle()
	c.put("three", "NEW_VERSION web", &pb.PutSecretRequest{})
	c.has("one two three", "web", "three") // during a rollout, the task history keeps its versions
	c.wants("")(c.api.RollbackService(t.Context(), &pb.ObjectRef{Ref: "web"}))
	c.settle()
	c.has("two three", "web", "two")
	c.put("two", "NEW_VERSION", &pb.PutSecretRequest{}) // the service has it, so its tasks stay
	c.has("two", "web", "two")

	c.wants("")(c.create("stacked", func(r *pb.CreateServiceRequest) { r.Spec.Labels = map[string]string{"in": "a"} }))
	c.put("four", "NEW_VERSION web", &pb.PutSecretRequest{ExceptLabels: []string{"in=a"}})
	c.put("", "UNCHANGED", &pb.PutSecretRequest{Labels: map[string]string{"a": "b"}})
	c.has("two four", "stacked", "two")
	c.put("four", "UNCHANGED stacked", &pb.PutSecretRequest{})
}

func TestAVersionStaysWhileATaskHasIt(t *testing.T) {
	c := newSecretCluster(t)
	c.put("one", "CREATED", &pb.PutSecretRequest{})
	c.wants("")(c.create("web", nil))
	c.settle()
	c.put("two", "NEW_VERSION web", &pb.PutSecretRequest{})
	c.wants("")(c.api.RollbackService(t.Context(), &pb.ObjectRef{Ref: "web"}))
	c.put("three", "NEW_VERSION web", &pb.PutSecretRequest{})
	c.has("one two three", "web", "three") // the node has not reported the end of the task with "two"
	c.settle()
	c.has("one three", "web", "three")
}

func TestANewVersionRunsNoJobAgain(t *testing.T) {
	c := newSecretCluster(t)
	c.put("one", "CREATED", &pb.PutSecretRequest{})
	c.wants("")(c.create("job", func(r *pb.CreateServiceRequest) {
		r.Spec.Mode = pb.ServiceMode_SERVICE_MODE_REPLICATED_JOB
	}))
	c.put("two", "NEW_VERSION", &pb.PutSecretRequest{})
	c.update("job", "task.secrets", &pb.TaskSpec{Secrets: []*pb.SecretRef{{Name: "db", Env: "DB"}}})
	c.has("one two", "job", "one")
	c.update("job", "task.force_update", &pb.TaskSpec{ForceUpdate: 1})
	c.has("one two", "job", "two")
}

func TestASecretInUseIsNotRemoved(t *testing.T) {
	c := newSecretCluster(t)
	remove := func(force bool) (any, error) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond) // it does not wait for tasks
		defer cancel()
		return c.api.RemoveSecret(ctx, &pb.RemoveSecretRequest{Ref: "db", Force: force})
	}
	c.put("one", "CREATED", &pb.PutSecretRequest{})
	c.wants("")(c.create("web", nil))
	c.settle()
	c.wants("in use by service web: take it away")(remove(true))
	c.update("web", "task.secrets", nil)
	c.wants("needed for a rollback of service web")(remove(false))
	c.wants("tasks of service web that have not ended")(remove(true))
	c.settle()
	c.wants("")(remove(true))
	c.put("other", "CREATED", &pb.PutSecretRequest{})
	c.wants("has no version")(c.api.RollbackService(t.Context(), &pb.ObjectRef{Ref: "web"}))
}

func TestBadSecretsChangeNothing(t *testing.T) {
	c := newSecretCluster(t)
	c.put("one", "CREATED", &pb.PutSecretRequest{})
	c.wants("")(c.create("web", nil))
	before, large := c.s, bytes.Repeat([]byte("a"), model.MaxConfigSize+1)
	const config = pb.SecretKind_SECRET_KIND_CONFIG
	for want, req := range map[string]*pb.PutSecretRequest{
		"exists already":             {Name: "db", Data: large[:1], Mode: pb.PutSecretMode_PUT_SECRET_MODE_CREATE},
		"config db does not exist":   {Kind: config, Name: "db", Mode: pb.PutSecretMode_PUT_SECRET_MODE_UPDATE},
		"is empty":                   {Name: "a"},
		"is not possible":            {Name: "a/b", Data: large[:1]},
		"at most 500 KiB":            {Name: "a", Data: large[:model.MaxSecretSize+1]},
		"at most 1000 KiB":           {Kind: config, Name: "a", Data: large},
		"unknown value":              {Kind: pb.SecretKind_SECRET_KIND_LOGIN, Name: "a", Data: large[:1]},
		"is no Go template":          {Name: "a", Data: []byte("{{"), Templated: true},
		"variable DB of service web": {Name: "db", Data: []byte{0}},
		"at most 120 KiB":            {Name: "db", Data: large[:200<<10]},
	} {
		c.wants(want)(c.api.PutSecret(t.Context(), req))
	}
	db, _ := c.s.SecretByName(model.KindSecret, "db")
	c.wants("does not exist")(c.api.GetSecret(t.Context(), &pb.GetSecretRequest{Ref: string(db.ID[:2])}))
	c.wants("does not exist")(c.api.GetSecret(t.Context(), &pb.GetSecretRequest{Kind: config, Ref: string(db.ID)}))
	c.wants("")(c.api.GetSecret(t.Context(), &pb.GetSecretRequest{Ref: model.ShortID(db.ID)}))
	if c.s != before {
		t.Error("the state has changed")
	}
}

func TestContentsAreBounded(t *testing.T) {
	data := make([]byte, model.MaxConfigSize)
	for budget, want := range map[uint64]string{64 << 20: "its budget is 64 MiB", 4 << 30: "may have 128 MiB"} {
		c := newSecretCluster(t)
		spec := model.DefaultClusterSpec()
		spec.MemoryBudget = budget
		c.apply(state.UpdateCluster{Spec: spec})
		var err error
		for i := 0; i < 200 && err == nil; i++ {
			_, err = c.api.PutSecret(t.Context(),
				&pb.PutSecretRequest{Kind: pb.SecretKind_SECRET_KIND_CONFIG, Name: fmt.Sprint(i), Data: data})
		}
		c.wants(want)(nil, err)
	}
}

func TestOnlyTheNodeThatStartsATaskGetsItsSecretAndLogin(t *testing.T) {
	c := newSecretCluster(t)
	login := func(password string) *pb.RegistryLogin {
		return &pb.RegistryLogin{Registry: "r.example", Username: "ann", Password: password}
	}
	c.put("planted-secret", "CREATED", &pb.PutSecretRequest{})
	c.wants("")(c.create("web", func(r *pb.CreateServiceRequest) { r.Login = login("planted-login") }))
	c.wants("")(c.create("other", func(r *pb.CreateServiceRequest) {
		r.Spec.Task.Placement.Constraints[0], r.Spec.Task.Secrets = "node.hostname==third", nil
		r.Login = login("planted-other")
	}))
	if !c.sent("new", "planted-secret") || !c.sent("new", "planted-login") || c.sent("new", "planted-other") {
		t.Error("the task's node does not get exactly its secret and its login")
	}
	if c.sent("idle", "planted") || c.sent("third", "planted-secret") || c.sent("third", "planted-login") {
		t.Error("another node gets a secret")
	}
	c.settle()
	if c.sent("new", "planted") {
		t.Error("the node keeps the secrets of a task that runs")
	}

	web, _ := c.s.ServiceByName("web")
	c.wants("")(c.api.SetServiceLogin(t.Context(),
		&pb.SetServiceLoginRequest{Service: "web", Login: login("planted-new")}))
	if now, _ := c.s.Service(web.ID); now.Meta != web.Meta {
		t.Error("a new login has changed the service")
	}
	c.update("web", "task.force_update", &pb.TaskSpec{ForceUpdate: 1})
	if !c.sent("new", "planted-new") {
		t.Error("an update does not keep the last login")
	}

	list, _ := c.api.ListSecrets(t.Context(), &pb.ListSecretsRequest{})
	one, _ := c.api.GetSecret(t.Context(), &pb.GetSecretRequest{Ref: "db"})
	shown := fmt.Sprint(list, one)
	for _, e := range c.events {
		_, fields := e.Request()
		shown += fmt.Sprintln(e, fields)
	}
	if strings.Contains(shown, "planted") || !strings.Contains(shown, "login create") || one == nil {
		t.Errorf("answers and events: %s", shown)
	}

	c.wants("")(c.api.RemoveService(t.Context(), &pb.ObjectRef{Ref: "web"}))
	c.settle()
	if _, ok := c.s.SecretByName(model.KindLogin, model.LoginName(web.ID, "r.example")); ok {
		t.Error("the login outlives its service")
	}
}
