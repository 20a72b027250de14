package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

var adminRoles = []string{"read-only", "operator", "admin"}

func (a *app) adminCertCmd() *cobra.Command {
	var (
		out, name, role string
		expiry          time.Duration
		stacks, allow   []string
	)
	cmd := group(&cobra.Command{Use: "admin-cert", Short: "Create, list, renew and revoke admin certificates"})
	unknown := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return unknown(cmd, args)
		}
		if !slices.ContainsFunc([]string{"name", "role", "expiry", "stack", "allow"}, cmd.Flags().Changed) {
			return a.writeAdminCert(cmd.Context(), out, nil)
		}
		rights, err := parseRights(role, stacks, allow)
		if rights.Scope != nil && cmd.Flags().Changed("role") {
			err = errors.New("a certificate has either --role or --stack: leave one out")
		}
		if err := cmp.Or(err, model.ValidateAdminName(name)); err != nil {
			return usageError{err}
		}
		req := &pb.IssueAdminCertRequest{Name: name, Expiry: durationpb.New(expiry)}
		req.Role, req.Scope = wire.AdminRightsToProto(rights)
		return a.writeAdminCert(cmd.Context(), out, req)
	}
	fl := cmd.Flags()
	fl.StringVarP(&out, "output", "o", "swarmnet-admin", "directory to create")
	fl.StringVar(&name, "name", model.DefaultAdminName, "name of the holder, for events and for revoking")
	fl.StringVar(&role, "role", model.AdminFull.String(), "read-only, operator or admin")
	fl.DurationVar(&expiry, "expiry", model.DefaultAdminCertExpiry, "lifetime of the certificate")
	fl.StringArrayVar(&stacks, "stack", nil, "control only this stack, or those that match a pattern, in place of a role")
	fl.StringArrayVar(&allow, "allow", nil,
		"let those stacks use a network, secret, config, volume, port, bind or label, as KIND=NAME")
	a.mustCompleteFlag(cmd, "stack", a.complete(0, stackNames))
	kinds := ordered.Map(model.GrantKinds(), func(k model.GrantKind) string { return string(k.Of("")) })
	a.mustCompleteFlag(cmd, "allow", cobra.FixedCompletions(kinds, cobra.ShellCompDirectiveNoFileComp|cobra.ShellCompDirectiveNoSpace))
	a.mustCompleteFlag(cmd, "role", cobra.FixedCompletions(adminRoles, cobra.ShellCompDirectiveNoFileComp))
	cmd.AddCommand(a.adminCertLsCmd(), a.adminCertRenewCmd(), a.adminCertRevokeCmd())
	return cmd
}

// parseRights reads the flags of a new certificate.
func parseRights(role string, stacks, allow []string) (model.AdminRights, error) {
	if stacks == nil && allow == nil {
		r, err := model.ParseAdminRole(role)
		return model.AdminRights{Role: r}, err
	}
	scope := model.StackScope{Stacks: stacks, Allow: ordered.Map(allow, func(g string) model.Grant { return model.Grant(g) })}
	return model.AdminRights{Scope: &scope}, scope.Validate()
}

// writeAdminCert makes the directory first, so that a wrong path leaves no record in the cluster.
func (a *app) writeAdminCert(ctx context.Context, dir string, req *pb.IssueAdminCertRequest) error {
	conn, err := a.dial(ctx)
	if err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return fmt.Errorf("cannot make a new directory for the certificate (%w): name another with --output", err)
	}
	c, key, err := ca.IssueAdminCert(ctx, conn, req)
	if err != nil {
		os.Remove(dir)
		return err
	}
	files := map[string][]byte{"cert.pem": c.GetCert(), "key.pem": key, "ca.pem": c.GetRoot()}
	if err := writeFiles(dir, files); err != nil {
		return err
	}
	if err := syncName(dir); err != nil {
		return err
	}
	a.notes(c.GetNotes())
	fmt.Fprintln(a.stdout, dir)
	return nil
}

// adminCertRow is a line of `cluster admin-cert ls`.
type adminCertRow struct{ ID, Name, Role, Status, Issued, IssuedBy, Expires, Scope string }

// listAdminCerts returns the certificates by name and age, and whether the cluster also accepts unlisted ones.
func (a *app) listAdminCerts(ctx context.Context) (rows []adminCertRow, unlisted bool, err error) {
	conn, err := a.dial(ctx)
	if err != nil {
		return nil, false, err
	}
	list, err := pb.NewAccessClient(conn).ListAdminCerts(ctx, &pb.ListAdminCertsRequest{})
	if err != nil {
		return nil, false, err
	}
	cluster, err := pb.NewControlClient(conn).GetCluster(ctx, &pb.GetClusterRequest{})
	if err != nil {
		return nil, false, err
	}
	slices.SortFunc(list.GetCerts(), func(x, y *pb.AdminCert) int {
		return cmp.Or(cmp.Compare(x.GetName(), y.GetName()),
			cmp.Compare(x.GetMeta().GetCreated(), y.GetMeta().GetCreated()))
	})
	for _, m := range list.GetCerts() {
		c, err := wire.AdminCertFromProto(m)
		if err != nil {
			return nil, false, err
		}
		status := "valid"
		switch {
		case c.Revoked:
			status = "revoked"
		case a.now().After(c.Expires):
			status = "expired"
		case c.Root != cluster.GetCa().GetDigest():
			status = "old-root"
		}
		var scope string
		if c.Scope != nil {
			scope = c.Scope.String()
		}
		rows = append(rows, adminCertRow{
			ID: c.ID, Name: c.Name, Role: c.Rights().RoleName(), Scope: scope, Status: status, IssuedBy: c.IssuedBy,
			Issued: c.Meta.CreatedAt.UTC().Format(time.RFC3339), Expires: c.Expires.UTC().Format(time.RFC3339),
		})
	}
	return rows, !cluster.GetUnlistedCertsRevoked(), nil
}

func (a *app) adminCertLsCmd() *cobra.Command {
	type row = adminCertRow
	var unlisted bool
	return lsCmd(a, lister[row, row]{
		short: "List admin certificates",
		long: `List the certificates of users and programs. STATUS is valid, revoked, expired, or old-root if the
cluster's root certificate was replaced since.`,
		example: "  swarmnet cluster admin-cert ls --filter status=valid",
		columns: []column[row]{
			{"ID", "ID"}, {"NAME", "Name"}, {"ROLE", "Role"}, {"STATUS", "Status"}, {"EXPIRES", "Expires"},
			{"ISSUED BY", "IssuedBy"}, {"SCOPE", "Scope"},
		},
		quiet: func(r row) string { return r.ID },
		filters: filter.Table[row]{
			"id":   filter.Prefix(func(r row) string { return r.ID }),
			"name": filter.Equal(func(r row) string { return r.Name }),
			"role": filter.OneOf(append(slices.Clip(adminRoles), model.StackRole), func(r row) string { return r.Role }),
			"status": filter.OneOf([]string{"valid", "revoked", "expired", "old-root"},
				func(r row) string { return r.Status }),
			"issued-by": filter.Equal(func(r row) string { return r.IssuedBy }),
		},
		list: func(ctx context.Context, _ listFlags) (rows []row, err error) {
			rows, unlisted, err = a.listAdminCerts(ctx)
			return rows, err
		},
		row: func(r row, noTrunc bool) row {
			if !noTrunc {
				r.ID = model.ShortID(r.ID)
			}
			return r
		},
		notes: func([]row) []string {
			if !unlisted {
				return nil
			}
			return []string{"Certificates from older versions are not listed, and have the role admin: `swarmnet " +
				"cluster admin-cert revoke --unlisted` revokes them."}
		},
	})
}

// completeHolders completes the names with a certificate that is not revoked.
func (a *app) completeHolders() cobra.CompletionFunc {
	holders := func(ctx context.Context, _ listFlags) ([]adminCertRow, error) {
		rows, _, err := a.listAdminCerts(ctx)
		rows = slices.DeleteFunc(rows, func(r adminCertRow) bool { return r.Status == "revoked" })
		return slices.CompactFunc(rows, func(x, y adminCertRow) bool { return x.Name == y.Name }), err
	}
	return completeListed(holders, func(r adminCertRow) string { return r.Name })
}

func (a *app) adminCertRevokeCmd() *cobra.Command {
	var unlisted bool
	cmd := &cobra.Command{Use: "revoke NAME|ID…", Short: "Revoke admin certificates",
		Long: `Revoke all certificates of a name, or one certificate by its id. Running commands and open dashboards
that use them are disconnected. This cannot be undone, but the name can get a new certificate.`,
		Example:           "  swarmnet cluster admin-cert revoke alice\n  swarmnet cluster admin-cert revoke --unlisted",
		ValidArgsFunction: a.completeHolders(),
		Args: func(cmd *cobra.Command, args []string) error {
			if unlisted {
				return nil
			}
			return atLeast("NAME|ID")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			conn, err := a.dial(cmd.Context())
			if err != nil {
				return err
			}
			revoke := func(req *pb.RevokeAdminCertsRequest) error {
				_, err := pb.NewAccessClient(conn).RevokeAdminCerts(cmd.Context(), req)
				return err
			}
			if unlisted {
				if err := revoke(&pb.RevokeAdminCertsRequest{Unlisted: true}); err != nil {
					return err
				}
				fmt.Fprintln(a.stdout, "Only listed certificates are accepted now.")
			}
			return a.each(args, func(ref string) error { return revoke(&pb.RevokeAdminCertsRequest{Ref: ref}) })
		}}
	cmd.Flags().BoolVar(&unlisted, "unlisted", false,
		"revoke all certificates from older versions, which ls does not show")
	return cmd
}
