package ops

import (
	"context"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// SecretPut is a request to store a secret or a config. See PutSecretRequest in the API.
type SecretPut struct {
	Kind      model.SecretKind
	Name      string
	Labels    map[string]string // they replace all others
	Data      []byte            // empty: only the labels change
	Templated bool
	Mode      pb.PutSecretMode // the zero value creates or updates
	// ExceptLabels selects the services that keep their version, as KEY or KEY=VALUE. The caller updates them itself.
	ExceptLabels []string
	DryRun       bool
}

// SecretStored is the result of a SecretPut. If Created and NewVersion are false, the content is unchanged.
type SecretStored struct {
	ID, Version         model.SecretID
	Created, NewVersion bool
	// Updated are the services whose update to Version has begun.
	Updated []Change
}

// PutSecret creates a secret or a config, or gives it a new version. It updates the services that have another one.
func (c Client) PutSecret(ctx context.Context, p SecretPut) (SecretStored, error) {
	control, err := c.control(ctx)
	if err != nil {
		return SecretStored{}, err
	}
	m, err := control.PutSecret(ctx, &pb.PutSecretRequest{
		Kind: wire.SecretKindToProto(p.Kind), Name: p.Name, Labels: p.Labels, Data: p.Data, Templated: p.Templated,
		Mode: p.Mode, ExceptLabels: p.ExceptLabels, DryRun: p.DryRun,
	})
	out := SecretStored{
		ID: model.SecretID(m.GetId()), Version: model.SecretID(m.GetVersion()),
		Created:    m.GetOutcome() == pb.PutSecretOutcome_PUT_SECRET_OUTCOME_CREATED,
		NewVersion: m.GetOutcome() == pb.PutSecretOutcome_PUT_SECRET_OUTCOME_NEW_VERSION,
	}
	for _, s := range m.GetServices() {
		out.Updated = append(out.Updated, Change{Service: s})
	}
	return out, err
}

// Secrets returns the selected secrets or configs without their contents, sorted by name.
func (c Client) Secrets(ctx context.Context, kind model.SecretKind, anyOf *pb.Selector) ([]model.Secret, error) {
	control, err := c.control(ctx)
	if err != nil {
		return nil, err
	}
	list, err := allPages(func(token string) ([]*pb.Secret, string, error) {
		r, err := control.ListSecrets(ctx, &pb.ListSecretsRequest{
			Kind: wire.SecretKindToProto(kind), AnyOf: anyOf, PageSize: pageSize, PageToken: token,
		})
		return r.GetSecrets(), r.GetNextPageToken(), err
	})
	if err != nil {
		return nil, err
	}
	out, err := ordered.Convert(list, wire.SecretFromProto)
	if err != nil {
		return nil, err
	}
	ordered.SortBy(out, func(s model.Secret) string { return ordered.NaturalKey(s.Name) })
	return out, nil
}

// Secret returns the secret or the config with a name or an id. Only the newest version of a config has its content.
func (c Client) Secret(ctx context.Context, kind model.SecretKind, ref string) (model.Secret, error) {
	control, err := c.control(ctx)
	if err != nil {
		return model.Secret{}, err
	}
	m, err := control.GetSecret(ctx, &pb.GetSecretRequest{Kind: wire.SecretKindToProto(kind), Ref: ref})
	if err != nil {
		return model.Secret{}, err
	}
	return wire.SecretFromProto(m)
}

// RemoveSecret removes a secret or a config, and waits for tasks that are being stopped. If the previous spec of a
// service names it, force is required.
func (c Client) RemoveSecret(ctx context.Context, kind model.SecretKind, ref string, force bool) error {
	control, err := c.control(ctx)
	if err != nil {
		return err
	}
	_, err = control.RemoveSecret(ctx,
		&pb.RemoveSecretRequest{Kind: wire.SecretKindToProto(kind), Ref: ref, Force: force})
	return err
}
