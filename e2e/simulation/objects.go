package simulation

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// This file has the commands for the cluster's other objects. No model says what they should do. They must not fail
// inside a manager, let the managers' states differ, or disturb any task.

func (d *driver) changeSecret() {
	const name = "key"
	switch pick(d, "do", "put", "use", "remove") {
	case "put":
		put := &pb.PutSecretRequest{Kind: pb.SecretKind_SECRET_KIND_SECRET, Name: name, Data: []byte(d.newName("value"))}
		_, _ = d.api.PutSecret(d.ctx, put)
	case "use":
		d.changeStateless(func(spec *model.ServiceSpec) {
			spec.Task.Secrets = []model.SecretRef{{Kind: model.KindSecret, Name: name}}
		})
	case "remove":
		_, _ = d.api.RemoveSecret(d.ctx, &pb.RemoveSecretRequest{Kind: pb.SecretKind_SECRET_KIND_SECRET, Ref: name})
	}
}

func (d *driver) changeFloating() {
	spec := model.FloatingSpec{Name: "vip", IPs: []netip.Addr{lanAddr(250)}}
	all := slices.Collect(d.truth().FloatingAddresses())
	if len(all) == 0 {
		_, _ = d.api.CreateFloatingAddress(d.ctx, &pb.CreateFloatingAddressRequest{Spec: wire.FloatingSpecToProto(spec)})
		return
	}
	n := d.pickNode()
	switch pick(d, "do", "hold", "hold", "move", "constrain", "remove") {
	case "hold":
		if n.daemon != nil {
			report := model.FloatingReport{Address: all[0].ID, Interface: "eth0"}
			n.daemon.tell(func(s *session.Session) { s.Floating([]model.FloatingReport{report}) })
		}
	case "move":
		_, _ = d.api.MoveFloatingAddress(d.ctx, &pb.MoveFloatingAddressRequest{Ref: spec.Name, Node: string(n.id)})
	case "constrain":
		spec.Constraints = []string{"node.hostname!=" + n.name}
		update := &pb.UpdateFloatingAddressRequest{Ref: spec.Name, Spec: wire.FloatingSpecToProto(spec)}
		_, _ = d.api.UpdateFloatingAddress(d.ctx, update)
	case "remove":
		_, _ = d.api.RemoveFloatingAddress(d.ctx, ref(spec.Name))
	}
}

func (d *driver) changeTokens() {
	if d.flag("rotate", 2) {
		_, _ = d.api.GetJoinToken(d.ctx, &pb.GetJoinTokenRequest{Role: pb.Role_ROLE_WORKER, Rotate: true})
		return
	}
	_, _ = d.api.CreateJoinToken(d.ctx, &pb.CreateJoinTokenRequest{Role: pb.Role_ROLE_WORKER, MaxUses: 2})
	list, _ := d.api.ListJoinTokens(d.ctx, &pb.ListJoinTokensRequest{})
	if tokens := list.GetTokens(); len(tokens) > 0 {
		_, _ = d.api.RemoveJoinToken(d.ctx, ref(tokens[0].GetId()))
	}
}

func (d *driver) changeAdminCerts() {
	name := d.newName("ci")
	_, _, _ = ca.IssueAdminCert(d.ctx, d.admin, &pb.IssueAdminCertRequest{Name: name, Role: pb.AdminRole_ADMIN_ROLE_OPERATOR})
	if d.flag("revoke", 2) {
		_, _ = pb.NewAccessClient(d.admin).RevokeAdminCerts(d.ctx, &pb.RevokeAdminCertsRequest{Ref: name})
	}
}

func (d *driver) rotateRoot() {
	_, _ = pb.NewCAClient(d.admin).RotateRoot(d.ctx, &pb.RotateRootRequest{})
}

// changeTag records an image that was loaded on a node, or forgets it.
func (d *driver) changeTag() {
	const name = "app.invalid/loaded:latest"
	tags := pb.NewImageTagsClient(d.admin)
	if d.flag("forget", 3) {
		_, _ = tags.ForgetTag(d.ctx, &pb.TagName{Name: name})
		return
	}
	_, _ = tags.RecordTag(d.ctx, &pb.RecordTagRequest{
		Name: name, Digest: fmt.Sprintf("sha256:%064x", d.taken.Number), Platforms: []string{"linux/amd64"},
		Nodes: []string{string(d.pickNode().id)},
	})
}

// attachSandbox lets a node get an endpoint for a container of its own, and release it.
func (d *driver) attachSandbox() {
	n := d.pickNode()
	if !d.connected(n) {
		return
	}
	const external = "outside"
	if _, exists := d.truth().ServiceByName(external); !exists {
		_, _ = d.createService(model.ServiceSpec{Name: external, Mode: model.External, Networks: []model.NetworkAttachment{{Network: "app"}}})
	}
	s, name := n.daemon.session, d.newName("box")
	id := model.TaskID(model.DeriveID("sandbox", name))
	d.await("a sandbox", func() {
		ctx, cancel := context.WithTimeout(d.ctx, 30*time.Second)
		defer cancel()
		_, _ = s.Attach(ctx, id, name, name, model.NetworkAttachment{Network: "app"}, external)
		_, _ = s.Drain(ctx, id)
		_ = s.Detach(ctx, id, "")
	})
}

// inspect makes the calls that only read.
func (d *driver) inspect() {
	diagnosis := pb.NewDiagnosisClient(d.admin)
	_, _ = diagnosis.Examine(d.ctx, &pb.ExamineRequest{})
	_, _ = d.api.GetCluster(d.ctx, &pb.GetClusterRequest{})
	_, _ = d.api.ListNodes(d.ctx, &pb.ListNodesRequest{})
	_, _ = d.api.ListNetworks(d.ctx, &pb.ListNetworksRequest{})
	_, _ = d.api.ListServices(d.ctx, &pb.ListServicesRequest{})
	_, _ = d.api.ListTasks(d.ctx, &pb.ListTasksRequest{})
	_, _ = d.api.ListEndpoints(d.ctx, &pb.ListEndpointsRequest{})
	_, _ = d.api.ListSecrets(d.ctx, &pb.ListSecretsRequest{})
	_, _ = d.api.ListFloatingAddresses(d.ctx, &pb.ListFloatingAddressesRequest{})
	_, _ = d.api.ListClusterVolumes(d.ctx, &pb.ListClusterVolumesRequest{})
	_, _ = d.api.ListHolds(d.ctx, &pb.ListHoldsRequest{})
	_, _ = d.api.PreviewDrain(d.ctx, ref(d.pickNode().id))
	_ = drain(d.World, &pb.EventsRequest{}, d.api.Events)
}

func mask(paths ...string) *fieldmaskpb.FieldMask { return &fieldmaskpb.FieldMask{Paths: paths} }
