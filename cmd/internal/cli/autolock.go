package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	autolockUsage = "require the unlock key after each start of a manager"
)

func (a *app) unlockCmd() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use: "unlock", Short: "Unlock this manager after a restart",
		Long: `Give the unlock key to this node's manager. With autolock, a manager needs it after each start of the
daemon. The command prompts for it on a terminal, and otherwise reads it from standard input.

Like docker swarm unlock.`,
		Example: "  swarmnet cluster unlock --key-file unlock.key",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usagef("every user of a host can read arguments: give the key on standard input, or " +
					"with --key-file")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return a.unlock(cmd.Context(), file) },
	}
	cmd.Flags().StringVar(&file, "key-file", "-", "file with the unlock key; - is standard input")
	return cmd
}

func (a *app) unlock(ctx context.Context, file string) error {
	if file == "" {
		return usagef("--key-file is empty: name a file, or - for standard input")
	}
	local, err := a.local(ctx)
	if err != nil {
		return err
	}
	info, err := local.Info(ctx, &pb.InfoRequest{})
	if err != nil {
		return err
	}
	if !info.GetLocked() {
		return errors.New("this node is not locked")
	}
	key, err := a.readSecret(ctx, file, "Unlock key")
	if err != nil {
		return err
	}
	if strings.TrimSpace(key) == "" {
		return usagef("the unlock key is empty: give it on standard input, or with --key-file")
	}
	if key, err = ca.ParseUnlockKey(key); err != nil {
		return err
	}
	if _, err := local.Unlock(ctx, &pb.UnlockRequest{UnlockKey: key}); err != nil {
		return err
	}
	fmt.Fprintln(a.stdout, "Node unlocked.")
	return nil
}

func (a *app) unlockKeyCmd() *cobra.Command {
	var rotate, quiet bool
	cmd := &cobra.Command{
		Use: "unlock-key", Short: "Show or replace the unlock key", Args: exactly(),
		Long: `Show the key that unlocks the managers of a cluster with autolock. With --rotate, replace it. Keep the
former key until the command has succeeded without a warning, and as long as backups need it.

Like docker swarm unlock-key.`,
		Example: "  swarmnet cluster unlock-key\n  swarmnet cluster unlock-key --rotate -q",
		RunE: func(cmd *cobra.Command, _ []string) error {
			api, now, err := a.autolock(cmd.Context())
			switch {
			case err != nil:
				return err
			case now.GetBehind() != "" && (rotate || now.GetUnlockKey() == ""):
				return errors.New(now.GetBehind())
			case now.GetUnlockKey() == "":
				return errors.New("autolock is off, so there is no unlock key: " +
					"turn it on with `swarmnet cluster update --autolock`")
			case rotate:
				return a.setUnlockKey(cmd.Context(), api, ca.NewUnlockKey(), quiet)
			case now.GetBehind() != "":
				fmt.Fprintf(a.stderr, "Warning: there may be a newer key: %s\n", now.GetBehind())
			}
			return showUnlockKey(a.stdout, now.GetUnlockKey(), quiet)
		},
	}
	cmd.Flags().BoolVar(&rotate, "rotate", false, "replace the key")
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "print only the key")
	return cmd
}

// autolock returns the API for the unlock key, and the present key.
func (a *app) autolock(ctx context.Context) (pb.AutolockClient, *pb.GetUnlockKeyResponse, error) {
	conn, err := a.dial(ctx)
	if err != nil {
		return nil, nil, err
	}
	api := pb.NewAutolockClient(conn)
	now, err := api.GetUnlockKey(ctx, &pb.GetUnlockKeyRequest{})
	return api, now, err
}

// setAutolock turns autolock on or off. If it is on already, the key stays.
func (a *app) setAutolock(ctx context.Context, on bool) error {
	api, now, err := a.autolock(ctx)
	key := now.GetUnlockKey()
	switch {
	case err != nil:
		return err
	case now.GetBehind() != "":
		return errors.New(now.GetBehind())
	case !on:
		key = ""
	case key == "":
		key = ca.NewUnlockKey()
	}
	return a.setUnlockKey(ctx, api, key, false)
}

// setUnlockKey prints a key, and only then makes it the cluster's. In the other order, a power failure could lock the
// managers with a key that nobody has seen.
func (a *app) setUnlockKey(ctx context.Context, api pb.AutolockClient, key string, quiet bool) error {
	if key != "" {
		if err := showUnlockKey(a.stdout, key, quiet); err != nil {
			return fmt.Errorf("cannot print the unlock key, so it was not changed: %w", err)
		}
		if f, ok := a.stdout.(*os.File); ok {
			_ = f.Sync() // fails for terminals and pipes
		}
	}
	r, err := api.SetUnlockKey(ctx, &pb.SetUnlockKeyRequest{UnlockKey: key})
	if err != nil {
		return fmt.Errorf("%s; keep all keys until `swarmnet cluster unlock-key` shows which is valid", explain(err))
	}
	for _, p := range r.GetPending() {
		fmt.Fprintf(a.stderr, "Warning: the disk of manager %q has not changed yet, so keep any former key: %s\n",
			p.GetName(), printable(p.GetWhy()))
	}
	return nil
}

func showUnlockKey(w io.Writer, key string, quiet bool) error {
	if !quiet {
		key = "After each start of a manager, run `swarmnet cluster unlock` there, and give it this key:\n\n    " +
			key + "\n\nKeep it away from the managers' disks. Without it, they cannot read their data.\n" +
			"It also encrypts backups that have no passphrase: keep it as long as those."
	}
	_, err := fmt.Fprintln(w, key)
	return err
}

// appendUnlockKey adds the unlock key to the output of a command, if there is one.
func (a *app) appendUnlockKey(key string) error {
	if key == "" {
		return nil
	}
	fmt.Fprintln(a.stdout)
	return showUnlockKey(a.stdout, key, false)
}
