package cli

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/cmd/internal/cli/view"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// usedSecret is a secret or a config with the services that use it.
type usedSecret struct {
	model.Secret
	users map[model.SecretID][]string // names of the services by version
}

// withUsers adds their services to secrets.
func (a *app) withUsers(ctx context.Context, secrets ...model.Secret) ([]usedSecret, error) {
	anyOf := &pb.Selector{SecretNames: ordered.Map(secrets, func(s model.Secret) string { return s.Name })}
	services, err := a.ops().ServiceFields(ctx, anyOf, "spec.name", "spec.task.secrets")
	ordered.SortBy(services, func(s *pb.Service) string { return ordered.NaturalKey(s.GetSpec().GetName()) })
	users := map[model.SecretID][]string{}
	for _, s := range services {
		for _, r := range s.GetSpec().GetTask().GetSecrets() {
			if version, name := model.SecretID(r.GetVersion()), s.GetSpec().GetName(); !slices.Contains(users[version], name) {
				users[version] = append(users[version], name)
			}
		}
	}
	out := make([]usedSecret, len(secrets))
	for i, s := range secrets {
		out[i] = usedSecret{s, users}
	}
	return out, err
}

// usersText lists the services, and marks those that lack the newest version.
func (s usedSecret) usersText() string {
	var names []string
	for _, v := range s.Versions {
		for _, name := range s.users[v.ID] {
			if v.ID != s.Newest().ID {
				name += " (old version)"
			}
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

func (n secretNoun) lsCmd() *cobra.Command {
	type row struct {
		ID, Name, Driver, CreatedAt, UpdatedAt, Labels, UsedBy string
		rowLabels
	}
	return lsCmd(n.app, lister[usedSecret, row]{
		short: n.text("List KINDs"),
		long: n.text(`List the KINDs with the services that use them. A service has an old version after a
rollback, and a job until it runs again.

Like docker KIND ls.`),
		example: n.text("  swarmnet KIND ls\n  swarmnet KIND ls --filter label=com.docker.stack.namespace=shop"),
		columns: []column[row]{{"ID", "ID"}, {"NAME", "Name"}, {"CREATED", "CreatedAt"}, {"UPDATED", "UpdatedAt"},
			{"USED BY", "UsedBy"}},
		quiet: func(r row) string { return r.ID },
		list: func(ctx context.Context, given listFlags) ([]usedSecret, error) {
			all, err := n.ops().Secrets(ctx, n.kind, ops.FilteredBy(given.filters, "names", "id", "name", "label"))
			if err != nil {
				return nil, err
			}
			return n.withUsers(ctx, all...)
		},
		row: func(s usedSecret, noTrunc bool) row {
			return row{ID: shortID(s.ID, noTrunc), Name: s.Name, Labels: labelText(s.Labels),
				CreatedAt: ago(s.CreatedAt, n.now()), UpdatedAt: ago(s.UpdatedAt, n.now()),
				UsedBy: truncate(s.usersText(), 50, noTrunc), rowLabels: rowLabels{s.Labels}}
		},
		filters: filter.Via(ops.SecretFilters(), func(s usedSecret) model.Secret { return s.Secret }),
	})
}

func (n secretNoun) inspectCmd() *cobra.Command {
	var cmd *cobra.Command
	cmd = inspectCmd(n.app, n.argument(), n.text("Show details of KINDs"), n.completeSecrets(n.kind),
		func(ctx context.Context, ref string) (any, error) { return n.inspectSecret(cmd, n.kind, ref) })
	cmd.Long = n.text(`Show details of KINDs as a JSON array, with their versions and the services that have each.`)
	cmd.Example = n.text("  swarmnet KIND inspect --pretty $name")
	if n.kind == model.KindConfig {
		cmd.Long += "\nText is the newest content, and Spec.Data the same in base64. The read-only role gets neither."
		cmd.Example += n.text("\n  swarmnet config inspect --format '{{.Text}}' $name")
	}
	cmd.Long += n.text("\n\nLike docker KIND inspect, with swarmnet's own fields in addition to Docker's.")
	return cmd
}

// inspectSecret returns an object for an inspect command.
func (a *app) inspectSecret(cmd *cobra.Command, kind model.SecretKind, ref string) (any, error) {
	s, err := a.ops().Secret(cmd.Context(), kind, ref)
	if err != nil {
		return nil, err
	}
	used, err := a.withUsers(cmd.Context(), s)
	if err != nil {
		return nil, err
	}
	type version struct {
		ID        model.SecretID
		CreatedAt time.Time
		Templated bool
		Services  []string
	}
	var versions []version
	for _, v := range s.Versions {
		versions = append(versions, version{v.ID, v.CreatedAt, v.Templated, used[0].users[v.ID]})
	}
	out := view.Of(struct {
		ID model.SecretID
		model.Meta
		Name     string
		Labels   map[string]string
		Versions []version
	}{s.ID, s.Meta, s.Name, s.Labels, versions})
	text := string(s.Newest().Data)
	if !utf8.ValidString(text) {
		text = ""
	}
	if pretty, _ := cmd.Flags().GetBool("pretty"); pretty {
		lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\t", "    ").Replace(text), "\n")
		if lines[len(lines)-1] == "" {
			lines = lines[:len(lines)-1]
		}
		return out.With(view.Of(map[string]any{"Text": lines})), nil
	}
	if kind == model.KindConfig {
		out = out.With(view.Of(map[string]any{"Text": text}))
	}
	return a.withDockerFields(cmd.Context(), out, s)
}

// completeSecrets completes the names of secrets or configs.
func (a *app) completeSecrets(kind model.SecretKind) cobra.CompletionFunc {
	return a.complete(0, func(ctx context.Context, _ pb.ControlClient, prefix string) (refs []ref, err error) {
		all, err := a.ops().Secrets(ctx, kind, ops.Beginning(prefix))
		for _, s := range all {
			refs = append(refs, ref{s.Name, string(s.ID)})
		}
		return refs, err
	})
}
