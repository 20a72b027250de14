package dockerapi

import (
	"net/http"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// secretRoutes returns the routes of secrets or of configs, which have the same JSON.
func secretRoutes(path string, kind model.SecretKind) []route {
	with := func(serve func(*call, model.SecretKind) error) func(*call) error {
		return func(c *call) error { return serve(c, kind) }
	}
	return []route{
		{"GET " + path, with((*call).listSecrets)},
		{"POST " + path + "/create", with((*call).createSecret)},
		{"GET " + path + "/{ref}", with((*call).inspectSecret)},
		{"POST " + path + "/{ref}/update", with((*call).updateSecret)},
		{"DELETE " + path + "/{ref}", with((*call).removeSecret)},
	}
}

// templating is the name of the only driver for templates.
const templating = "golang"

func showSecret(s model.Secret) swarm.Secret {
	d := swarm.Secret{ID: string(s.ID), Meta: meta(s.Meta)}
	d.Spec.Annotations, d.Spec.Data = annotations(s.Name, s.Labels), s.Newest().Data
	if s.Newest().Templated {
		d.Spec.Templating = &swarm.Driver{Name: templating}
	}
	return d
}

func (c *call) listSecrets(kind model.SecretKind) error {
	args, pass, err := compileFilters(c, ops.SecretFilters())
	if err != nil {
		return err
	}
	control, err := c.control()
	if err != nil {
		return err
	}
	out := c.list()
	req := &pb.ListSecretsRequest{
		Kind: wire.SecretKindToProto(kind), AnyOf: ops.FilteredBy(args, "names", "id", "name", "label"), PageSize: pageSize,
	}
	return out.end(eachPage(c.ctx, control.ListSecrets, req, &req.PageToken, func(page *pb.ListSecretsResponse) error {
		all, err := ordered.Convert(page.GetSecrets(), wire.SecretFromProto)
		if err != nil {
			return err
		}
		ordered.SortBy(all, func(s model.Secret) string { return ordered.NaturalKey(s.Name) })
		var shown []swarm.Secret
		for _, s := range all {
			if pass(s) {
				shown = append(shown, showSecret(s))
			}
		}
		return send(out, shown...)
	}))
}

func (c *call) secret(kind model.SecretKind, ref string) (model.Secret, error) {
	s, err := c.ops.Secret(c.ctx, kind, ref)
	if ops.IsNotFound(err) {
		err = notFound(kind.String(), ref)
	}
	return s, err
}

func (c *call) inspectSecret(kind model.SecretKind) error {
	s, err := c.secret(kind, c.ref())
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, showSecret(s))
}

func (c *call) readSecret(kind model.SecretKind) (p ops.SecretPut, err error) {
	var d swarm.SecretSpec
	if _, err := c.decode(&d); err != nil {
		return p, err
	}
	p = ops.SecretPut{Kind: kind, Name: d.Name, Labels: d.Labels, Data: d.Data}
	if d.Driver != nil && d.Driver.Name != "" {
		return p, invalid("swarmnet has no drivers for secrets, such as %q: give the content", d.Driver.Name)
	}
	p.Templated = d.Templating != nil && d.Templating.Name != ""
	if p.Templated && d.Templating.Name != templating {
		return p, invalid("%q is no driver for templates: there is only %s", d.Templating.Name, templating)
	}
	return p, nil
}

func (c *call) createSecret(kind model.SecretKind) error {
	p, err := c.readSecret(kind)
	if err != nil {
		return err
	}
	p.Mode = pb.PutSecretMode_PUT_SECRET_MODE_CREATE
	stored, err := c.ops.PutSecret(c.ctx, p)
	if err != nil {
		return err
	}
	return c.reply(http.StatusCreated, swarm.SecretCreateResponse{ID: string(stored.ID)})
}

// updateSecret also takes new content, which Swarm refuses. The services that use it are then updated.
func (c *call) updateSecret(kind model.SecretKind) error {
	p, err := c.readSecret(kind)
	if err != nil {
		return err
	}
	s, err := c.secret(kind, c.ref())
	if err != nil {
		return err
	}
	if err := c.checkVersion(s.Meta, 0); err != nil {
		return err
	}
	if p.Name != "" && p.Name != s.Name {
		return invalid("%s %s keeps its name: make another for %s", kind, s.Name, p.Name)
	}
	// `docker stack deploy` updates whatever has the name, and the stacks shop and shop_a can give the same one.
	owner, sender := dnsnames.ScopeOf(s.Name, s.Labels), dnsnames.ScopeOf(s.Name, p.Labels)
	if owner != "" && sender != "" && owner != sender {
		return fail(http.StatusConflict, "%s %s belongs to stack %s: rename it, or declare it external to share it",
			kind, s.Name, owner)
	}
	p.Name, p.Mode = s.Name, pb.PutSecretMode_PUT_SECRET_MODE_UPDATE
	if _, err := c.ops.PutSecret(c.ctx, p); err != nil {
		return err
	}
	return c.reply(http.StatusOK, nil)
}

// removeSecret does not protect a service's previous spec, because Docker's clients have no flag to insist.
func (c *call) removeSecret(kind model.SecretKind) error {
	err := c.ops.RemoveSecret(c.ctx, kind, c.ref(), true)
	if ops.IsNotFound(err) {
		err = notFound(kind.String(), c.ref())
	}
	if err != nil {
		return err
	}
	return c.reply(http.StatusNoContent, nil)
}
