package controlapi_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// dataCluster has nodes that answer questions about their folders and Docker's volumes.
type dataCluster struct {
	*secretCluster
	folders  map[string]string // by NODE:PATH: files, empty or placeholders
	inDocker map[string]bool   // by NODE:VOLUME
	silent   bool
}

func newDataCluster(t *testing.T) *dataCluster {
	c := &dataCluster{secretCluster: newSecretCluster(t), folders: map[string]string{}, inDocker: map[string]bool{}}
	c.api = controlapi.New(c)
	for n := range c.s.Nodes() {
		c.apply(state.ReportVolumes{Node: n.ID, Epoch: n.Epoch, Complete: true})
	}
	return c
}

func (c *dataCluster) NodePaths() (controlapi.PathsFunc, func()) {
	return func(_ context.Context, n model.Node, req *pb.FindPathsRequest) (*pb.NodePaths, error) {
		if c.silent {
			return nil, errors.New("a file system does not answer")
		}
		out := &pb.NodePaths{}
		for _, path := range req.GetPaths() {
			content := c.folders[n.Name()+":"+path]
			out.States = append(out.States, map[string]pb.PathState{
				"": pb.PathState_PATH_STATE_MISSING, "empty": pb.PathState_PATH_STATE_EMPTY,
				"files": pb.PathState_PATH_STATE_PRESENT, "placeholders": pb.PathState_PATH_STATE_PRESENT,
			}[content])
			out.Details = append(out.Details, &pb.PathDetails{OnlyPlaceholders: content == "placeholders"})
		}
		return out, nil
	}, func() {}
}

func (c *dataCluster) DockerVolumes() (controlapi.DockerVolumesFunc, func()) {
	return func(_ context.Context, n model.Node, names []string) (map[string]string, error) {
		dirs := map[string]string{}
		for _, name := range names {
			if c.inDocker[n.Name()+":"+name] {
				dirs[name] = "/docker/" + name
			}
		}
		return dirs, nil
	}, func() {}
}

func (c *dataCluster) fill(node, volume string) {
	n, _ := c.s.Node(nodeID(node))
	c.apply(state.ReportVolumes{Node: n.ID, Epoch: n.Epoch, Reports: []model.VolumeReport{{Name: volume, HasData: true}}})
}

// mounting returns a service with a mount SOURCE:TARGET[:ro], and a constraint for a node unless that is empty.
func mounting(name, node, mount string) model.ServiceSpec {
	parts := strings.Split(mount, ":")
	s := model.DefaultServiceSpec()
	s.Name, s.Replicas = name, 1
	m := model.Mount{Type: model.MountVolume, Source: parts[0], Target: parts[1], ReadOnly: len(parts) > 2}
	switch device, isDevice := strings.CutPrefix(m.Source, "device="); {
	case isDevice:
		m.Source, m.Volume = "bound", &model.VolumeOptions{Type: "none", Options: "bind", Device: device}
	case m.Source == "anonymous":
		m.Source = s.AnonymousVolumeName(m.Target)
	case m.Source == "tmpfs":
		m.Type, m.Source = model.MountTmpfs, ""
	case strings.HasPrefix(m.Source, "/"):
		m.Type = model.MountBind
	}
	s.Task.Container, s.Task.Mounts = &model.Container{Image: name}, []model.Mount{m}
	if node != "" {
		s.Task.Placement.Constraints = []string{"node.hostname==" + node}
	}
	return s
}

type checkStream struct {
	pb.Control_CheckChangesServer
	ctx     context.Context
	call    *pb.CheckChangesRequest
	refusal string
}

func (s *checkStream) Context() context.Context { return s.ctx }

func (s *checkStream) Recv() (*pb.CheckChangesRequest, error) {
	call := s.call
	if call == nil {
		return nil, io.EOF
	}
	s.call = nil
	return call, nil
}

func (s *checkStream) SendAndClose(r *pb.CheckChangesResponse) error {
	for _, refused := range r.GetRefused() {
		s.refusal = refused.GetMessage()
	}
	return nil
}

// store creates or updates a service, first as a dry run. Both must give the refusal, and then change nothing.
func (c *dataCluster) store(s model.ServiceSpec, refusal string) {
	c.t.Helper()
	ctx, before := c.t.Context(), c.s
	create := &pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(s)}
	update := &pb.UpdateServiceRequest{Ref: s.Name, Spec: create.GetSpec()}
	_, exists := c.s.ServiceByName(s.Name)
	dry := &checkStream{ctx: ctx, call: &pb.CheckChangesRequest{Call: &pb.CheckChangesRequest_CreateService{CreateService: create}}}
	if exists {
		dry.call.Call = &pb.CheckChangesRequest_UpdateService{UpdateService: update}
	}
	c.wants("")(nil, c.api.CheckChanges(dry))
	if (dry.refusal == "") != (refusal == "") || !strings.Contains(dry.refusal, refusal) {
		c.t.Fatalf("the dry run says %q, want %q", dry.refusal, refusal)
	}
	if exists {
		c.wants(refusal)(c.api.UpdateService(ctx, update))
	} else {
		c.wants(refusal)(c.api.CreateService(ctx, create))
	}
	if refusal != "" && c.s != before {
		c.t.Fatal("a refusal has changed the state")
	}
	for n := range c.s.Nodes() { // tasks wait for these reports, which here say nothing
		for path := range c.s.BindPaths() {
			c.apply(state.ReportBinds{Node: n.ID, Epoch: n.Epoch, Reports: []model.BindReport{{Path: path}}})
		}
	}
	c.settle()
}

func TestAnUpdateDoesNotLeaveTheData(t *testing.T) {
	const leaves = "db would leave its data at /data: "
	for _, row := range [][3]string{
		{"/one:/data", "/missing:/data", leaves + "/one on new has files, and the new source, /missing, has none"},
		{"/one:/data", "/empty:/data", "first run `swarmnet service scale db=0`"},
		{"/one:/data", "/checkout:/data", leaves},
		{"/one:/data", "/elsewhere:/data", leaves},
		{"/one:/data", "/:/data", leaves},
		{"/one:/data", "fresh:/data", leaves},
		{"device=/one:/data", "device=/empty:/data", leaves},
		{"filled:/data", "fresh:/data", leaves + "volume filled on new"},
		{"filled:/data", "anonymous:/data", "the new source, an anonymous volume,"},
		{"filled:/data", ":/data", leaves},
		{"filled:/data", "/empty:/data", leaves},
		{"/one:/data", "/two:/data", ""},
		{"/one:/data", "device=/one:/data", ""},
		{"/one:/data", "filled:/data", ""},
		{"/one:/data", "tmpfs:/data", ""},
		{"/one:/data", "/empty:/other", ""},
		{"/one:/data:ro", "/empty:/data:ro", ""},
		{"/one:/var/log/app", "/empty:/var/log/app", ""},
		{"/etc/localtime:/data", "/missing:/data", ""},
		{"/empty:/data", "/missing:/data", ""},
		{"/checkout:/data", "/missing:/data", ""},
		{"unused:/data", "fresh:/data", ""},
	} {
		t.Run(row[0]+" to "+row[1], func(t *testing.T) {
			c := newDataCluster(t)
			c.folders = map[string]string{
				"new:/one": "files", "new:/two": "files", "new:/": "files", "new:/etc/localtime": "files",
				"new:/empty": "empty", "new:/checkout": "placeholders", "idle:/elsewhere": "files",
			}
			c.fill("new", "filled")
			c.store(mounting("db", "new", row[0]), "")
			c.store(mounting("db", "new", row[1]), row[2])
		})
	}
}

func TestDataCanBeLeftOnPurpose(t *testing.T) {
	c := newDataCluster(t)
	c.fill("new", "old")
	db := mounting("db", "new", "old:/data")
	c.store(db, "")
	db.Replicas = 0
	c.store(db, "")
	c.store(mounting("db", "new", "fresh:/data"), "")
	c.fill("new", "fresh")
	c.wants("")(c.api.RollbackService(t.Context(), &pb.ObjectRef{Ref: "db"}))

	c.folders = map[string]string{"new:/one": "files", "idle:/copy": "files"}
	c.store(mounting("moved", "new", "/one:/data"), "")
	c.store(mounting("moved", "idle", "/copy:/data"), "")

	job := mounting("job", "new", "/one:/out")
	job.Mode = model.ReplicatedJob
	c.store(job, "")
	job.Task.Mounts[0].Source = "/today"
	c.store(job, "")
}

func TestASilentNodeMayHaveTheData(t *testing.T) {
	c := newDataCluster(t)
	c.silent = true
	waits := func(s model.ServiceSpec) model.ServiceSpec {
		s.Task.NodeLoss.Action = model.NodeLossWait
		return s
	}
	c.store(waits(mounting("db", "new", "/one:/data")), "")
	c.store(waits(mounting("db", "new", "/two:/data")), "a node cannot be asked")
	c.store(waits(mounting("db", "new", "tmpfs:/data")), "")
	c.store(mounting("web", "new", "/one:/data"), "")
	c.store(mounting("web", "new", "/two:/data"), "")
}

func TestAVolumeInDockersStoreIsNotStartedEmpty(t *testing.T) {
	c := newDataCluster(t)
	c.inDocker = map[string]bool{"idle:data": true, "third:data": true, "idle:logs": true, "idle:slot2": true}
	const command = "`tar -C /docker/data -c . | swarmnet volume import data` there"
	c.store(mounting("db", "", "data:/data"), command+"; or remove Docker's volume (Docker also has one on third")
	c.store(mounting("db", "third", "data:/data"), "of that name on third")
	c.store(mounting("db", "new", "data:/data:ro"), "of that name on idle")
	slots := mounting("slots", "", "slot{{.Task.Slot}}:/data")
	slots.Replicas = 2
	c.store(slots, "volume slot2 is empty")
	global := mounting("agent", "", "data:/data")
	global.Mode, global.Replicas = model.Global, 0
	c.store(global, command)

	c.store(mounting("proxy", "", "logs:/var/log/proxy"), "")
	c.store(mounting("web", "", "other:/data"), "")
	c.store(mounting("web", "", "data:/more"), command)
	stopped := mounting("db", "", "data:/data")
	stopped.Replicas = 0
	c.store(stopped, "")
	c.store(mounting("db", "", "data:/data"), command)
	c.fill("idle", "data") // the copy on third is an old one
	c.store(mounting("db", "", "data:/data"), "")
	c.store(global, "of that name on third")
}

func TestADockerHostThatIsAwayGetsAWarning(t *testing.T) {
	c := newDataCluster(t)
	for _, name := range []string{"idle", "third"} {
		n, _ := c.s.Node(nodeID(name))
		n.Description.DockerStore = name == "third"
		c.apply(state.OpenSession{Node: n.ID, Manager: n.Status.Manager, Description: n.Description},
			state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: n.Status.Manager})
		spec := wire.ServiceSpecToProto(mounting(name, "", name+":/data"))
		created, err := c.api.CreateService(t.Context(), &pb.CreateServiceRequest{Spec: spec})
		c.wants("")(created, err)
		said := strings.Join(created.GetStatus().GetWarnings(), "; ")
		if strings.Contains(said, "cannot be asked whether Docker") != n.Description.DockerStore {
			t.Errorf("while %s is away: %q", name, said)
		}
	}
}

func TestWritersOfAVolumeMustBeAbleToMeet(t *testing.T) {
	c := newDataCluster(t)
	c.store(mounting("app", "new", "data:/data"), "")
	c.fill("new", "data")
	const apart = "backup and app would get a different volume data"
	backup := mounting("backup", "idle", "data:/data")
	c.store(backup, apart)
	backup.Task.Container.Image, backup.Task.Container.Args = "app", []string{"backup"}
	c.store(backup, apart)
	c.store(mounting("backup", "idle", "other:/data"), "")
	c.store(backup, apart)
	backup.Labels = map[string]string{"swarmnet.per-node-volumes": "true"}
	c.store(backup, "")

	c.store(mounting("beside", "", "data:/backup"), "")
	c.store(mounting("unlabelled", "absent", "data:/backup"), "")
	c.store(mounting("app", "third", "data:/data"), "") // a deploy may move a group, one service after the other
	c.store(mounting("etcd1", "new", "etcd:/data"), "")
	twin := mounting("etcd2", "idle", "etcd:/data")
	twin.Task.Container.Image = "etcd1:3"
	c.store(twin, "")
	c.store(mounting("front", "new", "logs:/var/log/front"), "")
	c.store(mounting("back", "idle", "logs:/var/log/back"), "")
}

func TestHoldsAreListed(t *testing.T) {
	c := newDataCluster(t)
	web := mounting("web", "idle", "uploads{{.Task.Slot}}:/uploads")
	web.Replicas = 2
	db := mounting("db", "new", "anonymous:/data")
	for _, s := range []model.ServiceSpec{web, db, mounting("cache", "", "tmpfs:/data")} {
		c.store(s, "")
	}
	c.fill("new", strings.Replace(db.Task.Mounts[0].Source, "{{.Task.Slot}}", "1", 1))
	c.fill("idle", "uploads1")
	c.fill("idle", "uploads2")
	list := func(services ...string) (lines []string) {
		for req := (&pb.ListHoldsRequest{Services: services, PageSize: 2}); ; {
			r, err := c.api.ListHolds(t.Context(), req)
			c.wants("")(r, err)
			for _, h := range r.GetHolds() {
				lines = append(lines, fmt.Sprint(h.GetService(), ".", h.GetSlot(), " ", h.GetNodeName(), " ",
					h.GetTarget(), " ", h.GetKind(), "=", h.GetSource()))
			}
			req.PageToken = r.GetNextPageToken()
			if req.GetPageToken() == "" {
				return lines
			}
		}
	}
	const want = "db.1 new /data anonymous=, web.1 idle /uploads volume=uploads1, web.2 idle /uploads volume=uploads2"
	if got := strings.Join(list(), ", "); got != want {
		t.Errorf("got %s", got)
	}
	if got := list("db", "cache"); len(got) != 1 {
		t.Errorf("got %q", got)
	}
	c.wants("does not exist")(c.api.ListHolds(t.Context(), &pb.ListHoldsRequest{Services: []string{"none"}}))
}

func TestAJobKeepsItsRunIfOnlyItsConstraintsChange(t *testing.T) {
	c := newDataCluster(t)
	job := mounting("job", "new", "tmpfs:/out")
	job.Mode = model.ReplicatedJob
	c.store(job, "")
	job.Task.Placement.Constraints = nil
	c.store(job, "")
	c.wants("")(c.api.RollbackService(t.Context(), &pb.ObjectRef{Ref: "job"}))
	if c.s.TaskCount() != 1 {
		t.Errorf("the job has had %d tasks", c.s.TaskCount())
	}
}
