package cli

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

type joinTokenFlags struct {
	rotate, quiet bool
	expires       time.Duration
	uses          uint32
}

func (f joinTokenFlags) limited() bool { return f.expires != 0 || f.uses != 0 }

func (f joinTokenFlags) check(given func(string) bool) error {
	switch {
	case given("expires") && f.expires <= 0:
		return usagef("--expires %v: expected a duration above 0", f.expires)
	case given("uses") && f.uses == 0:
		return usagef("--uses 0: expected a number above 0")
	case f.rotate && f.limited():
		return usagef("--rotate replaces the permanent token, --expires and --uses create an additional " +
			"one: choose one")
	}
	return nil
}

// request returns the token that the flags ask for, and a sentence about the change, if there was one.
func (f joinTokenFlags) request(ctx context.Context, c pb.ControlClient, role model.Role,
) (token, note string, err error) {
	if !f.limited() {
		r, err := c.GetJoinToken(ctx, &pb.GetJoinTokenRequest{Role: wire.RoleToProto(role), Rotate: f.rotate})
		if f.rotate {
			note = fmt.Sprintf("The %s join token was replaced; the old one is invalid.", role)
		}
		return r.GetToken(), note, err
	}
	req := &pb.CreateJoinTokenRequest{Role: wire.RoleToProto(role), MaxUses: f.uses}
	if f.expires != 0 {
		req.Lifetime = durationpb.New(f.expires)
	}
	r, err := c.CreateJoinToken(ctx, req)
	note = fmt.Sprintf("Join token %s was created. It is shown only once.", model.ShortID(r.GetRecord().GetId()))
	return r.GetToken(), note, err
}

// joinAdvice returns the text with the command that joins a node. Shells have echo built in, so the token is in the
// arguments of no process.
func joinAdvice(role model.Role, token, addr string) string {
	return fmt.Sprintf("To add a %s to this cluster, run on its host:\n\n"+
		"    echo %s | swarmnet cluster join --token-file - %s\n", role, token, addr)
}

func (a *app) joinTokenCmd() *cobra.Command {
	var f joinTokenFlags
	cmd := &cobra.Command{Use: "join-token worker|manager", Short: "Show, create or replace a join token",
		Args: exactly("worker|manager"), ValidArgs: []string{"worker", "manager"}}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		role, err := model.ParseRole(args[0])
		if err != nil {
			return usageError{err}
		}
		if err := f.check(cmd.Flags().Changed); err != nil {
			return err
		}
		control, err := a.control(cmd.Context())
		if err != nil {
			return err
		}
		token, note, err := f.request(cmd.Context(), control, role)
		if err != nil {
			return err
		}
		if f.quiet {
			fmt.Fprintln(a.stdout, token)
			return nil
		}
		addr := "HOST:4747"
		if info, err := a.info(cmd.Context()); err == nil && info.GetAdvertiseAddr() != "" {
			addr = info.GetAdvertiseAddr()
		}
		if note != "" {
			fmt.Fprint(a.stdout, note, "\n\n")
		}
		fmt.Fprint(a.stdout, joinAdvice(role, token, addr))
		return nil
	}
	cmd.Flags().BoolVar(&f.rotate, "rotate", false, "replace the token")
	cmd.Flags().BoolVarP(&f.quiet, "quiet", "q", false, "print only the token")
	cmd.Flags().DurationVar(&f.expires, "expires", 0, "create a token that expires after this time")
	cmd.Flags().Uint32Var(&f.uses, "uses", 0, "create a token for this number of nodes")
	cmd.AddCommand(a.joinTokenLsCmd(), a.joinTokenRmCmd())
	return cmd
}

type tokenRow struct{ ID, Role, Status, Uses, CreatedSince, Expires string }

func (r tokenRow) id() string { return r.ID }

func (a *app) listJoinTokens(ctx context.Context, given listFlags) (rows []tokenRow, err error) {
	control, err := a.control(ctx)
	if err != nil {
		return nil, err
	}
	r, err := control.ListJoinTokens(ctx, &pb.ListJoinTokensRequest{})
	if err != nil {
		return nil, err
	}
	for _, m := range r.GetTokens() {
		t, err := wire.LimitedTokenFromProto(m)
		if err != nil {
			return nil, err
		}
		row := tokenRow{
			ID: shortID(t.ID, given.noTrunc), Role: t.Role.String(), Status: title(cmp.Or(r.GetEnded()[t.ID], "valid")),
			Uses: fmt.Sprint(t.Uses), CreatedSince: ago(t.Created, a.now()), Expires: "never",
		}
		if t.MaxUses != 0 {
			row.Uses = fmt.Sprintf("%d/%d", t.Uses, t.MaxUses)
		}
		if !t.Expires.IsZero() {
			row.Expires = t.Expires.UTC().Format(time.RFC3339)
		}
		rows = append(rows, row)
	}
	return rows, nil
}

func (a *app) joinTokenLsCmd() *cobra.Command {
	return lsCmd(a, lister[tokenRow, tokenRow]{
		short:   "List the join tokens with an expiry or a number of uses",
		long:    "List the join tokens that --expires or --uses has created, without their secrets.",
		example: "  swarmnet cluster join-token ls",
		columns: []column[tokenRow]{
			{"ID", "ID"}, {"ROLE", "Role"}, {"STATUS", "Status"}, {"USES", "Uses"}, {"CREATED", "CreatedSince"},
			{"EXPIRES", "Expires"},
		},
		quiet: tokenRow.id, list: a.listJoinTokens, row: func(r tokenRow, _ bool) tokenRow { return r },
	})
}

func (a *app) joinTokenRmCmd() *cobra.Command {
	return &cobra.Command{Use: "rm ID…", Aliases: []string{"remove", "revoke"}, Short: "Revoke join tokens",
		Long:    "Revoke join tokens that --expires or --uses has created. Nodes that have joined stay members.",
		Example: "  swarmnet cluster join-token rm $(swarmnet cluster join-token ls -q)",
		Args:    atLeast("ID"), ValidArgsFunction: completeListed(a.listJoinTokens, tokenRow.id),
		RunE: func(cmd *cobra.Command, args []string) error {
			control, err := a.control(cmd.Context())
			if err != nil {
				return err
			}
			return a.each(args, func(ref string) error {
				_, err := control.RemoveJoinToken(cmd.Context(), &pb.ObjectRef{Ref: ref})
				return err
			})
		}}
}
