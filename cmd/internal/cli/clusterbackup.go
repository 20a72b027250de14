package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/cmd/internal/cli/backup"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// recordBackupTimeout is the time that the managers have to record a backup.
const recordBackupTimeout = 10 * time.Second

// backupFlags holds the flags of `cluster backup`.
type backupFlags struct {
	seal           bool
	secret, format string
	keep           int
}

func (a *app) clusterBackupCmd() *cobra.Command {
	var f backupFlags
	cmd := &cobra.Command{Use: "backup FILE", Short: "Back up the cluster's state to a file", Args: exactly("FILE")}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := a.checkBackup(cmd, f, args[0]); err != nil {
			return err
		}
		passphrase, err := a.backupPassphrase(cmd.Context(), f)
		if err != nil {
			return err
		}
		file, err := a.backup(cmd.Context(), args[0], passphrase, f.keep)
		if err != nil || file == "-" {
			return err
		}
		if f.format != "" {
			return a.printLine(struct{ File string }{file})
		}
		fmt.Fprintln(a.stdout, file)
		return nil
	}
	cmd.ValidArgsFunction = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	addJSONFlag(cmd, &f.format)
	cmd.Flags().BoolVar(&f.seal, "seal", false, "encrypt the backup, and prompt for the passphrase")
	cmd.Flags().StringVar(&f.secret, "passphrase-file", "",
		"encrypt the backup with the passphrase in this file, or - for standard input")
	cmd.Flags().IntVar(&f.keep, "keep", 0, "treat FILE as a directory: add a backup to it, and keep this many")
	return cmd
}

func (a *app) checkBackup(cmd *cobra.Command, f backupFlags, target string) error {
	if err := checkJSONFlag(f.format); err != nil {
		return err
	}
	_, missing := os.Lstat(target)
	switch rotates := cmd.Flags().Changed("keep"); {
	case rotates && f.keep < 1:
		return usagef("--keep %d: expected 1 or more", f.keep)
	case rotates && (target == "-" || target == ""):
		return usagef("--keep needs the name of a directory")
	case target == "-" && f.format != "":
		return usagef("--format is for a backup into a file: with -, the output is the backup")
	case target == "":
		return usagef("the name of the file is empty")
	case target == "-" && isTerminal(a.stdout):
		return usagef("a backup is not for a terminal: name a file, or redirect the output")
	case target != "-" && missing == nil && !rotates:
		return fmt.Errorf("%s exists: choose another name", target)
	}
	return checkPassphraseFile(cmd, f.secret)
}

// backupPassphrase returns the user's passphrase, or else the unlock key, or "" without autolock. An open backup would
// put the keys on a disk that autolock keeps them from.
func (a *app) backupPassphrase(ctx context.Context, f backupFlags) (string, error) {
	if !f.seal && f.secret == "" {
		_, lock, err := a.autolock(ctx)
		return lock.GetUnlockKey(), err
	}
	forms, err := a.passphrases(ctx, f.secret, true)
	if err != nil {
		return "", err
	}
	return forms[0], nil
}

// backup writes a backup to target, and returns the name of its file. If keep is not 0, target is a directory.
func (a *app) backup(ctx context.Context, target, passphrase string, keep int) (file string, err error) {
	conn, err := a.dial(ctx)
	if err != nil {
		return "", err
	}
	archive := pb.NewArchiveClient(conn)
	stream, err := archive.Backup(ctx, &pb.BackupRequest{})
	if err != nil {
		return "", err
	}
	first, err := stream.Recv()
	if err != nil {
		return "", err
	}
	h := first.GetHeader()
	write := func(w io.Writer) error { return copyBackup(w, passphrase, h, stream) }
	file = target
	switch {
	case keep > 0:
		file, err = rotateBackups(target, h, keep, write)
	case target == "-":
		err = write(a.stdout)
	default:
		err = writeNew(target, write)
	}
	if err != nil {
		return "", err
	}
	if h.GetBehind() != "" {
		fmt.Fprintf(a.stderr, "Warning: the newest changes may be missing: %s\n", h.GetBehind())
	} else {
		a.recordBackup(ctx, archive)
	}
	if n := h.GetSecrets(); n > 0 && passphrase == "" {
		fmt.Fprintf(a.stderr, "Warning: whoever gets this backup can read its secrets and registry credentials "+
			"(%d): --seal protects it with a passphrase\n", n)
	}
	return file, nil
}

// recordBackup tells the managers of a completed backup.
func (a *app) recordBackup(ctx context.Context, archive pb.ArchiveClient) {
	ctx, cancel := context.WithTimeout(ctx, recordBackupTimeout)
	defer cancel()
	_, err := archive.RecordBackup(ctx, &pb.RecordBackupRequest{})
	if err != nil {
		fmt.Fprintf(a.stderr, "Warning: the backup is complete, but the managers have not recorded its time: %s\n",
			status.Convert(err).Message())
	}
}

// copyBackup writes the header and the rest of the stream to w.
func copyBackup(w io.Writer, passphrase string, h *pb.BackupHeader, stream pb.Archive_BackupClient) error {
	out, err := backup.NewWriter(w, passphrase, backup.Header{
		Cluster: h.GetClusterId(), Created: h.GetCreatedAt().AsTime(), Version: h.GetVersion(),
		Revision: h.GetRevision(), Managers: h.GetManagers(), Behind: h.GetBehind(),
	})
	if err != nil {
		return err
	}
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return out.Close()
		}
		if err != nil {
			return err
		}
		if _, err := out.Write(m.GetData()); err != nil {
			return err
		}
	}
}
