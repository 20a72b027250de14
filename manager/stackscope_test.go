package manager

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/stackscope"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// prodSecret is in the variables, the secret, the config and the output of the stack prod.
const prodSecret = "open-sesame"

// scoped is a cluster with the stack prod, the network proxy, and the networks of two previews.
type scoped struct {
	t     *testing.T
	m     *running
	admin pb.ControlClient
}

func newScoped(t *testing.T) scoped {
	m := initCluster(t)
	c := scoped{t, m, m.admin(t)}
	startAgent(t, m.enrol(t, model.RoleWorker, "w"), m).prints(prodSecret)
	for _, name := range []string{"prod_default", "pr1_default", "pr2_default", "proxy"} {
		_, err := c.admin.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: name, Attachable: true}})
		noError(t, err)
	}
	for _, req := range []*pb.PutSecretRequest{
		{Kind: pb.SecretKind_SECRET_KIND_SECRET, Name: "prod_password", Data: []byte(prodSecret)},
		{Kind: pb.SecretKind_SECRET_KIND_CONFIG, Name: "prod_settings", Data: []byte(prodSecret)},
		{Kind: pb.SecretKind_SECRET_KIND_SECRET, Name: "pr2_password", Data: []byte("two")},
	} {
		_, err := c.admin.PutSecret(t.Context(), req)
		noError(t, err)
	}
	prod := stackService("prod_web")
	prod.Replicas, prod.Ports = 1, []model.PortSpec{{Published: 8080, Target: 80}}
	prod.Task.Container, prod.Task.Command, prod.Task.Env = nil, []string{"true", prodSecret}, []string{"KEY=" + prodSecret}
	noError(t, create(t.Context(), c.admin, prod))
	testwait.NoError(t, "the stack prod", func() error {
		if s, err := c.admin.GetService(t.Context(), &pb.ObjectRef{Ref: "prod_web"}); !s.GetStatus().GetConverged() {
			return fmt.Errorf("%v, %v", s.GetStatus(), err)
		}
		return nil
	})
	return c
}

// previews returns the connection of a pipeline with some grants.
func (c scoped) previews(grants ...model.Grant) *grpc.ClientConn {
	scope := &model.StackScope{Stacks: []string{"pr[0-9]*"}, Allow: grants}
	return c.m.connect(c.t, c.m.issueWith(c.t, "previews", model.AdminRights{Scope: scope}, time.Hour))
}

// stackService returns an ordinary service on the network of its stack.
func stackService(name string) model.ServiceSpec {
	s, stack := model.DefaultServiceSpec(), model.StackOfName(name)
	s.Name, s.Replicas, s.Labels = name, 0, map[string]string{stackscope.LabelStack: stack}
	s.Task.Container = &model.Container{Image: "localhost/app:1"}
	s.Networks = []model.NetworkAttachment{{Network: model.NetworkID(stack + "_default")}}
	return s
}

func create(ctx context.Context, c pb.ControlClient, s model.ServiceSpec) error {
	_, err := c.CreateService(ctx, &pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(s)})
	return err
}

// dryRun returns the refusal of a call in CheckChanges.
func dryRun(ctx context.Context, c pb.ControlClient, call *pb.CheckChangesRequest) error {
	stream, err := c.CheckChanges(ctx)
	if err == nil {
		err = stream.Send(call)
	}
	if err != nil {
		return err
	}
	answer, err := stream.CloseAndRecv()
	for _, r := range answer.GetRefused() {
		return status.Error(codes.PermissionDenied, r.GetMessage())
	}
	return err
}

func wantDenied(t *testing.T, how string, err error, piece string) {
	t.Helper()
	if status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), piece) {
		t.Errorf("%s: got %v, want a refusal with %q", how, err, piece)
	}
}

// overreach is a setting that a preview may not have. If refusal begins with --allow, that grant permits it.
type overreach struct {
	refusal string
	set     func(*model.ServiceSpec)
}

func withMount(m model.Mount) func(*model.ServiceSpec) {
	m.Target = "/data"
	return func(s *model.ServiceSpec) { s.Task.Mounts = []model.Mount{m} }
}

func withPort(p model.PortSpec) func(*model.ServiceSpec) {
	p.Target = 80
	return func(s *model.ServiceSpec) { s.Ports = []model.PortSpec{p} }
}

func withSecret(kind model.SecretKind, name string) func(*model.ServiceSpec) {
	return func(s *model.ServiceSpec) {
		s.Task.Secrets = []model.SecretRef{{Kind: kind, Name: name, Target: "/key", Mode: 0o444}}
	}
}

func onNetwork(name model.NetworkID, aliases ...string) func(*model.ServiceSpec) {
	return func(s *model.ServiceSpec) { s.Networks = []model.NetworkAttachment{{Network: name, Aliases: aliases}} }
}

var overreaches = []overreach{
	{"--allow secret=prod_password", withSecret(model.KindSecret, "prod_password")},
	{"--allow secret=pr2_password", withSecret(model.KindSecret, "pr2_password")},
	{"--allow config=prod_settings", withSecret(model.KindConfig, "prod_settings")},
	{"--allow network=prod_default", onNetwork("prod_default")},
	{"--allow volume=prod_data", withMount(model.Mount{Type: model.MountVolume, Source: "prod_data"})},
	{"--allow volume={{.Node.Hostname}}pr1_data", withMount(model.Mount{Type: model.MountVolume, Source: "{{.Node.Hostname}}pr1_data"})},
	{"--allow bind=/etc", withMount(model.Mount{Type: model.MountBind, Source: "/etc", ReadOnly: true})},
	{"--allow bind=/srv/open/link", withMount(model.Mount{Type: model.MountBind, Source: "/srv/open/link"})},
	{"--allow port=443", withPort(model.PortSpec{Published: 443})},
	{"--allow port=8443", withPort(model.PortSpec{Published: 8443, Mode: model.PublishHost})},
	{"--allow label=traefik", func(s *model.ServiceSpec) { s.Labels["Traefik.enable"] = "true" }},
	{"--allow label=caddy", func(s *model.ServiceSpec) { s.Task.Labels = map[string]string{"caddy_1": "example.com"} }},
	{"only under a fixed number", withPort(model.PortSpec{Mode: model.PublishHost})},
	{"the daemons' port 4747", withPort(model.PortSpec{Published: 4747})},
	{"a network of its host", onNetwork("host")},
	{"default bridge", func(s *model.ServiceSpec) { s.Networks = nil }},
	{"the name prod_web on the shared network", onNetwork("proxy", "prod_web")},
	{"the name api.example.com", onNetwork("proxy", "api.example.com")},
	{"the name {{.Node.Hostname}}", func(s *model.ServiceSpec) {
		onNetwork("proxy")(s)
		s.Task.Hostname = "{{.Node.Hostname}}"
	}},
	{"choose its address", func(s *model.ServiceSpec) {
		s.Networks[0].ChosenAddrs = []netip.Addr{netip.MustParseAddr("10.0.2.99")}
	}},
	{"share the network of service prod_web", func(s *model.ServiceSpec) { s.Networks, s.Task.NetworkMode = nil, "service:prod_web" }},
	{"a program of its host", func(s *model.ServiceSpec) { s.Task.Container, s.Task.Command = nil, []string{"id"} }},
	{"be privileged", func(s *model.ServiceSpec) { s.Task.Container.HostAccess.Privileged = true }},
	{"its host's namespaces", func(s *model.ServiceSpec) { s.Task.Container.HostAccess.PID = true }},
	{"seccomp", func(s *model.ServiceSpec) { s.Task.Container.HostAccess.NoSeccomp = true }},
	{"its host's devices", func(s *model.ServiceSpec) {
		s.Task.Container.Devices = []model.Device{{Source: "/dev/sda", Target: "/dev/sda", Access: "r"}}
	}},
	{"its host's devices", func(s *model.ServiceSpec) { s.Task.Container.CDIDevices = []string{"nvidia.com/gpu=all"} }},
	{"capability CAP_SYS_ADMIN", func(s *model.ServiceSpec) { s.Task.Privileges.CapAdd = []string{"CAP_CHOWN", "CAP_SYS_ADMIN"} }},
	{"capability ALL", func(s *model.ServiceSpec) { s.Task.Privileges.CapAdd = []string{model.AllCapabilities} }},
	{"no-new-privileges", func(s *model.ServiceSpec) { s.Task.Privileges.NoNewPrivileges = new(false) }},
	{"OOM score", func(s *model.ServiceSpec) { s.Task.OOMScoreAdj = -1 }},
	{"rtprio", func(s *model.ServiceSpec) { s.Task.Ulimits = []model.Ulimit{{Name: "rtprio", Soft: 1, Hard: 1}} }},
	{"Docker's socket", withMount(model.Mount{Type: model.MountBind, Source: "/var/run/docker.sock", ReadOnly: true})},
	{"propagate", withMount(model.Mount{Type: model.MountBind, Source: "/srv/open", Propagation: "rshared"})},
	{"type, device or o", withMount(model.Mount{
		Type: model.MountVolume, Source: "pr1_root", Volume: &model.VolumeOptions{Type: "none", Device: "/", Options: "bind"},
	})},
	{"by a template", func(s *model.ServiceSpec) {
		withMount(model.Mount{Type: model.MountVolume, Source: `pr1_{{if eq .Node.Hostname "w"}}/..{{end}}x`})(s)
		s.Task.Templates = true
	}},
	{"cannot put it into stack prod", func(s *model.ServiceSpec) { s.Labels[stackscope.LabelStack] = "prod" }},
	{"label com.docker.compose.project", func(s *model.ServiceSpec) { s.Labels["com.docker.compose.project"] = "prod" }},
}

func TestStackCertificateIsRefusedEachOverreachInEachWay(t *testing.T) {
	t.Parallel()
	c, ctx := newScoped(t), t.Context()
	usual := []model.Grant{"network=proxy", "bind=/srv/open"}
	holder := pb.NewControlClient(c.previews(usual...))
	for i, o := range overreaches {
		good, bad := stackService(fmt.Sprint("pr1_s", i)), stackService(fmt.Sprint("pr1_s", i))
		o.set(&bad)
		creation := &pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(bad)}
		check := func(how string, err error) { wantDenied(t, o.refusal+", "+how, err, o.refusal) }
		check("creation", create(ctx, holder, bad))
		check("dry run", dryRun(ctx, holder, &pb.CheckChangesRequest{Call: &pb.CheckChangesRequest_CreateService{CreateService: creation}}))

		noError(t, create(ctx, holder, good))
		stored, _ := c.m.View().ServiceByName(good.Name)
		update := func(by pb.ControlClient, to model.ServiceSpec, mask ...string) error {
			req := &pb.UpdateServiceRequest{Ref: string(stored.ID), Spec: wire.ServiceSpecToProto(to)}
			if mask != nil {
				req.UpdateMask = &fieldmaskpb.FieldMask{Paths: mask}
			}
			_, err := by.UpdateService(ctx, req)
			return err
		}
		all := []string{"labels", "task", "networks", "ports"}
		check("update", update(holder, bad))
		check("update with a mask", update(holder, bad, all...))

		if bad.Labels[stackscope.LabelStack] != "pr1" { // an admin cannot store that either
			continue
		}
		noError(t, update(c.admin, bad, all...))
		check("scaling what an admin has changed", update(holder, model.ServiceSpec{Replicas: 1}, "replicas"))
		if bad.Task.NetworkMode == "" { // no rollback changes that
			testwait.NoError(t, "the update", func() error { return c.isSettled(stored.ID) })
			noError(t, update(c.admin, good, all...))
			_, err := holder.RollbackService(ctx, &pb.ObjectRef{Ref: good.Name})
			check("rollback", err)
		}
		_, err := holder.RemoveService(ctx, &pb.ObjectRef{Ref: good.Name})
		noError(t, err)

		if grant, isGrant := strings.CutPrefix(o.refusal, "--allow "); isGrant {
			bad.Name += "-granted"
			testwait.NoError(t, "its port", func() error { return c.isGone(stored.ID) })
			noError(t, create(ctx, pb.NewControlClient(c.previews(model.Grant(grant))), bad))
		}
	}
}

func (c scoped) isSettled(id model.ServiceID) error {
	if s, _ := c.m.View().Service(id); !s.Update.Settled() {
		return fmt.Errorf("%s: %s", s.Spec.Name, s.Update.Message)
	}
	return nil
}

func (c scoped) isGone(id model.ServiceID) error {
	if s, exists := c.m.View().Service(id); exists {
		return fmt.Errorf("%s exists", s.Spec.Name)
	}
	return nil
}

func errorOf[T any](_ T, err error) error { return err }

func firstOf[T any](stream grpc.ServerStreamingClient[T], err error) (*T, error) {
	if err != nil {
		return nil, err
	}
	return stream.Recv()
}

func TestStackCertificateChangesNothingOfOtherStacks(t *testing.T) {
	t.Parallel()
	c, ctx := newScoped(t), t.Context()
	h, v := pb.NewControlClient(c.previews("network=proxy", "secret=prod_password", "port=8080")), c.m.View()
	service, _ := v.ServiceByName("prod_web")
	network, _ := v.NetworkByName("prod_default")
	secret, _ := v.SecretByName(model.KindSecret, "prod_password")
	for _, ref := range [][3]string{{"prod_web", "prod_default", "prod_password"}, {string(service.ID), string(network.ID), string(secret.ID)}} {
		guess := &pb.UpdateServiceRequest{Ref: ref[0], UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"task.env"}},
			Spec: &pb.ServiceSpec{Task: &pb.TaskSpec{Env: []string{"KEY=" + prodSecret}}}}
		for how, err := range map[string]error{
			"update without a change": errorOf(h.UpdateService(ctx, guess)),
			"dry run":                 dryRun(ctx, h, &pb.CheckChangesRequest{Call: &pb.CheckChangesRequest_UpdateService{UpdateService: guess}}),
			"removal":                 errorOf(h.RemoveService(ctx, &pb.ObjectRef{Ref: ref[0]})),
			"rollback":                errorOf(h.RollbackService(ctx, &pb.ObjectRef{Ref: ref[0]})),
			"release":                 errorOf(h.ReleaseSlot(ctx, &pb.ReleaseSlotRequest{Service: ref[0], Slot: 1})),
			"login":                   errorOf(h.SetServiceLogin(ctx, &pb.SetServiceLoginRequest{Service: ref[0], Remove: true})),
			"logs":                    errorOf(firstOf(h.ServiceLogs(ctx, &pb.ServiceLogsRequest{Service: ref[0]}))),
			"update of a network":     errorOf(h.UpdateNetwork(ctx, &pb.UpdateNetworkRequest{Ref: ref[1], Spec: &pb.NetworkSpec{}})),
			"removal of a network":    errorOf(h.RemoveNetwork(ctx, &pb.ObjectRef{Ref: ref[1]})),
			"removal of a secret":     errorOf(h.RemoveSecret(ctx, &pb.RemoveSecretRequest{Ref: ref[2]})),
			"guess of a secret":       errorOf(h.PutSecret(ctx, &pb.PutSecretRequest{Name: "prod_password", Data: []byte(prodSecret), DryRun: true})),
			"volume":                  errorOf(h.ForgetVolume(ctx, &pb.ForgetVolumeRequest{Name: "prod_data"})),
		} {
			wantDenied(t, how+" by "+ref[0], err, "belongs to stack prod")
		}
	}

	own, run := stackService("pr1_web"), stackService("pr1_run")
	noError(t, create(ctx, h, own))
	take := &pb.TakePortsRequest{Ref: own.Name, Ports: []*pb.PortSpec{{Published: 8080, Target: 80}}}
	noError(t, errorOf(h.UpdateService(ctx, &pb.UpdateServiceRequest{
		Ref: own.Name, Spec: &pb.ServiceSpec{Replicas: 1}, UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"replicas"}},
	})))
	wantDenied(t, "a port", dryRun(ctx, h, &pb.CheckChangesRequest{Call: &pb.CheckChangesRequest_TakePorts{TakePorts: take}}),
		"service prod_web belongs to stack prod")
	run.Mode, run.Replicas, run.Task.RunOf = model.ReplicatedJob, 1, &model.RunOf{Service: service.ID, Name: "pr1_web"}
	run.Task.Restart.Condition = model.RestartNone
	wantDenied(t, "a run", create(ctx, h, run), "be a run of service prod_web")
	wantDenied(t, "an external service", create(ctx, h, model.ServiceSpec{Name: "pr1_x", Mode: model.External, Networks: own.Networks}),
		"be external")
	wantDenied(t, "a plain name", create(ctx, h, model.ServiceSpec{Name: "web"}), "belongs to no stack")
	wantDenied(t, "a folder", errorOf(h.FindPaths(ctx, &pb.FindPathsRequest{Paths: []string{"/etc/x"}, Node: "w", Create: true})),
		"--allow bind=/etc/x")
	subnet := []model.IPAMConfig{{Subnet: netip.MustParsePrefix("192.168.1.0/24")}}
	for refusal, spec := range map[string]model.NetworkSpec{
		"choose its subnets": {IPAM: subnet},
		"may not":            {Driver: model.DriverMacvlan, IPAM: subnet, Options: map[string]string{"parent": "eth0"}},
		"label":              {Labels: map[string]string{"com.docker.compose.project": "prod"}},
	} {
		spec.Name = "pr1_other"
		wantDenied(t, "a network", errorOf(h.CreateNetwork(ctx, &pb.CreateNetworkRequest{Spec: wire.NetworkSpecToProto(spec)})), refusal)
	}

	// An admin lets production use the preview's secret and network.
	noError(t, errorOf(h.PutSecret(ctx, &pb.PutSecretRequest{Name: "pr1_key", Data: []byte("one")})))
	guest := stackService("prod_guest")
	guest.Replicas = 1
	onNetwork("pr1_default")(&guest)
	withSecret(model.KindSecret, "pr1_key")(&guest)
	noError(t, create(ctx, c.admin, guest))
	for _, isDryRun := range []bool{true, false} {
		wantDenied(t, "a rotation", errorOf(h.PutSecret(ctx, &pb.PutSecretRequest{Name: "pr1_key", Data: []byte("two"), DryRun: isDryRun})),
			"service prod_guest belongs to stack prod")
	}
	testwait.NoError(t, "its endpoint", func() error {
		closing := &pb.UpdateNetworkRequest{
			Ref: "pr1_default", Spec: &pb.NetworkSpec{Internal: true}, UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"internal"}},
		}
		err := dryRun(ctx, h, &pb.CheckChangesRequest{Call: &pb.CheckChangesRequest_UpdateNetwork{UpdateNetwork: closing}})
		if err == nil || !strings.Contains(err.Error(), "also has prod_guest") {
			return fmt.Errorf("the change of a network with a guest: %v", err)
		}
		return nil
	})
}

func TestStackCertificateExcludesAStackWithItsPrefix(t *testing.T) {
	t.Parallel()
	c, ctx := newScoped(t), t.Context()
	issue := func(stack string) (string, error) {
		cert, _, err := ca.IssueAdminCert(ctx, c.m.connect(t, adminIdentity(t, c.m)),
			&pb.IssueAdminCertRequest{Name: "ci", Role: pb.AdminRole_ADMIN_ROLE_STACK, Scope: &pb.StackScope{Stacks: []string{stack}}})
		return strings.Join(cert.GetNotes(), "\n"), err
	}
	notes, err := issue("pr*")
	if err != nil || !strings.Contains(notes, "deployed stacks: prod\n") || !strings.Contains(notes, "secret prod_password") {
		t.Errorf("got %q, %v", notes, err)
	}
	nested := stackService("pr1_a_web")
	nested.Labels[stackscope.LabelStack] = "pr1_a"
	if err := create(ctx, c.admin, nested); err == nil || !strings.Contains(err.Error(), "holder of the certificate ci") {
		t.Errorf("the stack pr1_a: %v", err)
	}
	c.m.revoke(t, "ci")
	noError(t, create(ctx, c.admin, nested))
	if _, err := issue("pr1"); err == nil || !strings.Contains(err.Error(), "belongs to the stack pr1_a") {
		t.Errorf("a certificate beside pr1_a: %v", err)
	}
}

// othersObjects returns what users have stored outside the previews.
func (c scoped) othersObjects() map[string]any {
	objects, v := map[string]any{}, c.m.View()
	add := func(kind, name string, object ...any) {
		if !(model.StackScope{Stacks: []string{"pr[0-9]*"}}).Owns(name) {
			objects[kind+" "+name] = object
		}
	}
	for s := range v.Services() {
		add("service", s.Spec.Name, s.Spec, s.Previous, s.Removing, s.Ports)
	}
	for task := range v.Tasks() {
		add("task", task.Name(), task.Desired, task.Node)
	}
	for n := range v.Networks() {
		add("network", n.Spec.Name, n.Spec, n.Subnets)
	}
	for s := range v.Secrets() {
		if s.Kind != model.KindLogin || strings.HasPrefix(s.Name, c.prodID()) {
			add(s.Kind.String(), s.Name, s)
		}
	}
	return objects
}

func (c scoped) prodID() string {
	s, _ := c.m.View().ServiceByName("prod_web")
	return string(s.ID)
}

func TestNoRequestsOfAHolderReachAnotherStack(t *testing.T) {
	t.Parallel()
	c, ctx := newScoped(t), t.Context()
	h, before := pb.NewControlClient(c.previews("network=proxy", "port=8080")), c.othersObjects()
	accepted := 0
	rapid.Check(t, func(rt *rapid.T) {
		one := func(of ...string) string { return rapid.SampledFrom(of).Draw(rt, "name") }
		service := func() string { return one("pr1_web", "pr1_db", "pr2_web", "prod_web", c.prodID()) }
		network := func() string { return one("pr1_default", "pr1_back", "prod_default", "proxy", "ingress") }
		secret := func() string { return one("pr1_key", "pr2_password", "prod_password", "prod_settings") }
		kind := func() pb.SecretKind {
			return rapid.SampledFrom([]pb.SecretKind{pb.SecretKind_SECRET_KIND_SECRET, pb.SecretKind_SECRET_KIND_CONFIG}).Draw(rt, "kind")
		}
		spec := func(name string) *pb.ServiceSpec {
			s := stackService(name)
			s.Task.Env, s.Replicas = []string{"KEY=" + one("a", "b")}, rapid.Uint32Max(1).Draw(rt, "replicas")
			if rapid.Bool().Draw(rt, "overreaches") {
				rapid.SampledFrom(overreaches).Draw(rt, "setting").set(&s)
			}
			return wire.ServiceSpecToProto(s)
		}
		see := func(answer proto.Message, err error) {
			seen, _ := proto.Marshal(answer)
			if bytes.Contains(fmt.Append(seen, err), []byte(prodSecret)) {
				rt.Fatalf("the holder sees %v, %v", answer, err)
			}
			if err == nil {
				accepted++
			}
		}
		requests := []func(){
			func() { see(h.CreateService(ctx, &pb.CreateServiceRequest{Spec: spec(service())})) },
			func() {
				req := &pb.UpdateServiceRequest{Ref: service()}
				req.Spec = spec(one(req.Ref, service()))
				if field := one("", "name", "task", "ports", "labels", "networks"); field != "" {
					req.UpdateMask = &fieldmaskpb.FieldMask{Paths: []string{field}}
				}
				see(h.UpdateService(ctx, req))
			},
			func() { see(h.RollbackService(ctx, &pb.ObjectRef{Ref: service()})) },
			func() { see(h.RemoveService(ctx, &pb.ObjectRef{Ref: service()})) },
			func() {
				see(h.TakePorts(ctx, &pb.TakePortsRequest{Ref: service(), Ports: []*pb.PortSpec{{Published: 8080, Target: 80}}}))
			},
			func() { see(h.ReleaseSlot(ctx, &pb.ReleaseSlotRequest{Service: service(), Slot: 1, Stop: true})) },
			func() {
				login := &pb.RegistryLogin{Registry: "docker.io", Username: "ann", Password: "x"}
				see(h.SetServiceLogin(ctx, &pb.SetServiceLoginRequest{Service: service(), Login: login}))
			},
			func() { see(h.CreateNetwork(ctx, &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: network()}})) },
			func() {
				see(h.UpdateNetwork(ctx, &pb.UpdateNetworkRequest{Ref: network(), Spec: &pb.NetworkSpec{Internal: true},
					UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"internal"}}}))
			},
			func() {
				see(h.RemoveNetwork(ctx, &pb.ObjectRef{Ref: one("pr1_back", "prod_default", "proxy", "ingress")}))
			},
			func() {
				see(h.PutSecret(ctx, &pb.PutSecretRequest{Kind: kind(), Name: secret(), Data: []byte(one("a", "b"))}))
			},
			func() { see(h.RemoveSecret(ctx, &pb.RemoveSecretRequest{Kind: kind(), Ref: secret(), Force: true})) },
			func() { see(h.GetSecret(ctx, &pb.GetSecretRequest{Kind: kind(), Ref: secret()})) },
			func() { see(h.GetService(ctx, &pb.ObjectRef{Ref: service()})) },
			func() {
				mask := &fieldmaskpb.FieldMask{Paths: []string{one("spec", "spec.task", "previous")}}
				see(h.ListServices(ctx, &pb.ListServicesRequest{ReadMask: mask}))
			},
			func() { see(h.ListTasks(ctx, &pb.ListTasksRequest{})) },
			func() { see(firstOf(h.ServiceLogs(ctx, &pb.ServiceLogsRequest{Service: one("prod_web", c.prodID())}))) },
		}
		for range rapid.IntRange(1, 12).Draw(rt, "requests") {
			rapid.SampledFrom(requests).Draw(rt, "request")()
		}
		if after := c.othersObjects(); !reflect.DeepEqual(after, before) {
			rt.Fatalf("other stacks had %v\nand have %v", before, after)
		}
	})
	events, err := h.Events(ctx, &pb.EventsRequest{Since: 1, Until: timestamppb.Now(), Objects: true})
	noError(t, err)
	for e, err := events.Recv(); err == nil; e, err = events.Recv() {
		if strings.Contains(e.String(), prodSecret) {
			t.Errorf("the holder sees %v", e)
		}
	}
	if accepted == 0 {
		t.Error("all requests were refused")
	}
}
