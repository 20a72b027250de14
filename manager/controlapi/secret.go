package controlapi

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/spec/secrets"
	"github.com/swarmnet/swarmnet/manager/repeats"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// maxLogin has room for long tokens, and lets a login share the log entry of its service.
	maxLogin = 64 << 10 // bytes
	// maxSecretBytes limits the contents of all secrets, configs and logins, because one message may have to take them
	// to a node.
	maxSecretBytes = 128 << 20
)

func (s *Server) PutSecret(ctx context.Context, req *pb.PutSecretRequest) (*pb.PutSecretResponse, error) {
	cmd, err := putSecret(req)
	if err != nil {
		return nil, err
	}
	if err := rpcauth.CheckOwn(ctx, cmd.Secret.Kind.String(), cmd.Secret.Name); err != nil { // "unchanged" confirms a guess
		return nil, err
	}
	before, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	if stored, isRepeat := repeats.Stored(ctx, before); isRepeat {
		return repeatedPut(before, cmd.Secret, stored), nil
	}
	d := state.NewDraft(before, time.Now())
	result, after := d.Do(cmd), d.View()
	if err := cmp.Or(Rejection(result), checkSecretBytes(before, after)); err != nil {
		return nil, err
	}
	switch {
	case result.Changed && req.GetDryRun():
		_, err = s.checkScope(ctx, []state.Command{cmd})
	case result.Changed:
		after, result, err = s.write(ctx, cmd)
	}
	if err != nil {
		return nil, err
	}
	old, existed := before.SecretByName(cmd.Secret.Kind, cmd.Secret.Name)
	now, _ := after.SecretByName(cmd.Secret.Kind, cmd.Secret.Name)
	out := &pb.PutSecretResponse{Id: cmp.Or(string(now.ID), result.ID), Version: result.ID}
	switch {
	case !existed:
		out.Outcome = pb.PutSecretOutcome_PUT_SECRET_OUTCOME_CREATED
	case string(old.Newest().ID) != result.ID:
		out.Outcome = pb.PutSecretOutcome_PUT_SECRET_OUTCOME_NEW_VERSION
	default:
		out.Outcome = pb.PutSecretOutcome_PUT_SECRET_OUTCOME_UNCHANGED
	}
	out.Services = servicesUpdatedBy(after, result)
	return out, nil
}

// repeatedPut returns the answer for a secret that an earlier attempt has stored. The content before that is unknown,
// so any content counts as a new version.
func repeatedPut(v *state.State, put model.Secret, stored state.Result) *pb.PutSecretResponse {
	now, _ := v.SecretByName(put.Kind, put.Name)
	out := &pb.PutSecretResponse{
		Id: cmp.Or(string(now.ID), stored.ID), Version: stored.ID, Services: servicesUpdatedBy(v, stored),
	}
	switch {
	case !stored.Changed || len(put.Versions) == 0:
		out.Outcome = pb.PutSecretOutcome_PUT_SECRET_OUTCOME_UNCHANGED
	case now.Meta.Created == stored.Revision:
		out.Outcome = pb.PutSecretOutcome_PUT_SECRET_OUTCOME_CREATED
	default:
		out.Outcome = pb.PutSecretOutcome_PUT_SECRET_OUTCOME_NEW_VERSION
	}
	return out
}

func servicesUpdatedBy(v *state.State, r state.Result) (out []*pb.Service) {
	for svc := range v.Shared().Services() {
		if r.Changed && svc.SpecUpdated == r.Revision {
			out = append(out, wire.ServiceToProto(*svc))
		}
	}
	return out
}

// putSecret returns the command for a request.
func putSecret(req *pb.PutSecretRequest) (c state.PutSecret, err error) {
	c = state.PutSecret{
		Secret:       model.Secret{Name: req.GetName(), Labels: req.GetLabels()},
		MustBeNew:    req.GetMode() == pb.PutSecretMode_PUT_SECRET_MODE_CREATE,
		MustExist:    req.GetMode() == pb.PutSecretMode_PUT_SECRET_MODE_UPDATE,
		ExceptLabels: req.GetExceptLabels(),
	}
	if c.Secret.Kind, err = wire.SecretKindFromProto(req.GetKind()); err != nil {
		return c, malformed(err)
	}
	if len(req.GetData()) > 0 {
		c.Secret.Versions = newVersion(req.GetData(), req.GetTemplated())
	}
	if err = cmp.Or(c.Secret.Validate(), limits.Secret(c.Secret).Check()); err == nil {
		err = secrets.CheckTemplate(c.Secret)
	}
	if err != nil {
		return c, status.Error(codes.InvalidArgument, err.Error())
	}
	return c, nil
}

func newVersion(data []byte, templated bool) []model.SecretVersion {
	return []model.SecretVersion{{ID: model.SecretID(model.NewID()), Data: data, Templated: templated}}
}

// checkSecretBytes refuses a change that takes the contents above maxSecretBytes.
func checkSecretBytes(before, after *state.State) error {
	sum := func(v *state.State) (n int) {
		for s := range v.Secrets() {
			n += s.Size()
		}
		return n
	}
	if n := sum(after); n <= maxSecretBytes || n <= sum(before) {
		return nil
	}
	return status.Errorf(codes.FailedPrecondition, "all secrets and configs together may have %d MiB: "+
		"remove some, and keep large files in images or volumes", maxSecretBytes>>20)
}

// withoutContents converts a secret for an answer.
func withoutContents(s model.Secret) *pb.Secret {
	m := wire.SecretToProto(s)
	for _, v := range m.GetVersions() {
		v.Data = nil
	}
	return m
}

func (s *Server) ListSecrets(ctx context.Context, req *pb.ListSecretsRequest) (*pb.ListSecretsResponse, error) {
	kind, err := wire.SecretKindFromProto(req.GetKind())
	if err != nil {
		return nil, malformed(err)
	}
	p, err := s.page(ctx, req)
	if err != nil {
		return nil, err
	}
	anyOf, err := newSelector(req.GetAnyOf())
	if err != nil {
		return nil, err
	}
	ids, names := prefixesOf(req.GetIdPrefixes()), prefixesOf(req.GetNamePrefixes())
	all := filter(p.v.Secrets(), func(v model.Secret) bool {
		return v.Kind == kind && ids.match(string(v.ID)) && names.match(v.Name) && matchesLabel(req.GetLabels(), v.Labels) &&
			anyOf.secret(v)
	})
	out := &pb.ListSecretsResponse{Revision: p.v.Revision()}
	fillPage(s, p, all, into(&out.Secrets, withoutContents))
	out.NextPageToken = p.next
	return out, nil
}

func (s *Server) findSecret(ctx context.Context, k pb.SecretKind, ref string) (model.Secret, error) {
	kind, err := wire.SecretKindFromProto(k)
	if err != nil {
		return model.Secret{}, malformed(err)
	}
	v, err := s.read(ctx)
	if err != nil {
		return model.Secret{}, err
	}
	secret, err := found(v.FindSecret(kind, ref))
	if err != nil {
		return secret, err
	}
	return secret, rpcauth.CheckOwn(ctx, kind.String(), secret.Name)
}

func (s *Server) GetSecret(ctx context.Context, req *pb.GetSecretRequest) (*pb.Secret, error) {
	secret, err := s.findSecret(ctx, req.GetKind(), req.GetRef())
	if err != nil {
		return nil, err
	}
	m := withoutContents(secret)
	if secret.Kind == model.KindConfig {
		m.Versions[len(m.Versions)-1].Data = secret.Newest().Data
	}
	return m, nil
}

func (s *Server) RemoveSecret(ctx context.Context, req *pb.RemoveSecretRequest) (*pb.RemoveSecretResponse, error) {
	secret, err := s.findSecret(ctx, req.GetKind(), req.GetRef())
	if err != nil {
		return nil, err
	}
	s.awaitEndingUsers(ctx, func(v *state.State) []string {
		u := v.UsersOf(secret)
		if len(u.Specs) > 0 || len(u.Previous) > 0 && !req.GetForce() {
			return nil
		}
		return u.Tasks
	})
	if _, _, err := s.write(ctx, state.RemoveSecret{ID: secret.ID, Force: req.GetForce()}); err != nil {
		return nil, err
	}
	return &pb.RemoveSecretResponse{}, nil
}

func (s *Server) SetServiceLogin(ctx context.Context, req *pb.SetServiceLoginRequest,
) (*pb.SetServiceLoginResponse, error) {
	v, svc, err := lookUp(ctx, s, (*state.State).FindService, req.GetService())
	if err == nil {
		err = checkMayChange(ctx, v, svc)
	}
	if err != nil {
		return nil, err
	}
	if req.GetRemove() {
		return &pb.SetServiceLoginResponse{}, s.removeLogins(ctx, v, svc.ID)
	}
	cmd, err := putLogin(svc.ID, req.GetLogin())
	if err != nil {
		return nil, err
	}
	if _, _, err := s.write(ctx, cmd); err != nil {
		return nil, err
	}
	return &pb.SetServiceLoginResponse{}, nil
}

func (s *Server) removeLogins(ctx context.Context, v *state.State, service model.ServiceID) error {
	var removals []state.Command
	for secret := range v.Secrets() {
		if secret.Kind == model.KindLogin && strings.HasPrefix(secret.Name, model.LoginName(service, "")) {
			removals = append(removals, state.RemoveSecret{ID: secret.ID})
		}
	}
	return s.writeAll(ctx, removals)
}

// putLogin returns the command that stores a service's login.
func putLogin(service model.ServiceID, m *pb.RegistryLogin) (state.Command, error) {
	if ref, err := model.ParseImage(m.GetRegistry() + "/image"); err != nil || ref.Registry != m.GetRegistry() {
		return nil, status.Error(codes.InvalidArgument, "a login needs a registry such as docker.io or HOST:PORT")
	}
	if proto.Size(m) > maxLogin {
		return nil, status.Errorf(codes.InvalidArgument, "a login may have %d KiB", maxLogin>>10)
	}
	return state.PutSecret{Secret: model.Secret{
		Kind: model.KindLogin, Name: model.LoginName(service, m.GetRegistry()),
		Versions: newVersion(wire.LoginData(m), false),
	}}, nil
}

// askForNewestSecrets clears the versions in the next spec of a job, because PutSecret has not updated that. A deploy
// names the versions with the contents of its files, and the newest ones may be those of another deploy.
func askForNewestSecrets(next *pb.ServiceSpec, old model.ServiceSpec, inDeploy bool) {
	if inDeploy || !old.Mode.IsJob() {
		return
	}
	for _, ref := range next.GetTask().GetSecrets() {
		ref.Version = ""
	}
}

// resolveSecrets completes the names and versions of a spec's secrets and configs. old is the current spec, or nil.
//
// A job runs again when its task spec changes. So it keeps its versions if nothing else changes.
func resolveSecrets(v *state.State, spec, old *model.ServiceSpec) error {
	refs, job := spec.Task.Secrets, old != nil && spec.Mode.IsJob()
	for i, ref := range refs {
		secret, r := v.FindSecret(ref.Kind, ref.Name)
		if r != nil {
			return rejected(r)
		}
		refs[i].Name = secret.Name
		if ref.Version == "" {
			refs[i].Version = secret.Newest().ID
		}
	}
	if !job || len(refs) != len(old.Task.Secrets) {
		return nil
	}
	same := spec.Task
	same.Secrets = slices.Clone(refs)
	for i := range refs {
		same.Secrets[i].Version = old.Task.Secrets[i].Version
	}
	if reflect.DeepEqual(same, old.Task) {
		spec.Task = same
	}
	return nil
}
