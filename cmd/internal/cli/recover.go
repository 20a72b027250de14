package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/cmd/internal/cli/backup"
	"github.com/swarmnet/swarmnet/cmd/internal/cli/view"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// forceNewCluster is `cluster init --force-new-cluster`.
func (a *app) forceNewCluster(cmd *cobra.Command, listen, advertise, format string) error {
	for _, name := range []string{
		"default-addr-pool", "default-addr-pool-mask-length", "cert-expiry", "dispatcher-heartbeat", "node-down-after", "address-rest",
		"task-history-limit", "data-path-port", "availability", "ca-cert", "ca-key", "autolock", "memory-budget",
	} {
		if cmd.Flags().Changed(name) {
			return usagef("--force-new-cluster keeps the cluster's settings: omit --%s, and see `swarmnet cluster update`", name)
		}
	}
	conn, err := a.dialSocket(cmd.Context())
	if err != nil {
		return err
	}
	r, err := pb.NewRecoveryClient(conn).ForceNewCluster(cmd.Context(), &pb.ForceNewClusterRequest{ListenAddr: listen, AdvertiseAddr: advertise})
	if err != nil {
		return err
	}
	return a.showRecovered(r, format)
}

// addJSONFlag adds --format to a command that changes something. Templates are not possible, because an error in one
// would only appear after the change.
func addJSONFlag(cmd *cobra.Command, format *string) {
	cmd.Flags().StringVar(format, "format", "", "json, for an object on one line")
}

func checkJSONFlag(format string) error {
	if format != "" && format != "json" {
		return usagef("--format %q: only json is possible here", format)
	}
	return nil
}

// printLine prints an object as JSON on one line.
func (a *app) printLine(v any) error {
	b, err := json.Marshal(view.Of(v))
	if err == nil {
		_, err = fmt.Fprintln(a.stdout, string(b))
	}
	return err
}

func (a *app) clusterRestoreCmd() *cobra.Command {
	var (
		force, trial                                    bool
		secret, listen, advertise, availability, format string
	)
	cmd := &cobra.Command{Use: "restore FILE", Short: "Restore a cluster from a backup, with this node as its only manager", Args: exactly("FILE"), RunE: func(cmd *cobra.Command, args []string) error {
		if err := checkJSONFlag(format); err != nil {
			return err
		}
		if trial && force {
			return usagef("--trial and --force are mutually exclusive: a trial ends no cluster")
		}
		if trial && !cmd.Flags().Changed("availability") {
			availability = "pause" // its tasks could write to the storage of the real ones
		}
		av, err := parseAvailability(availability)
		if err != nil {
			return err
		}
		if err := checkPassphraseFile(cmd, secret); err != nil {
			return err
		}
		if args[0] == "-" && secret == "-" {
			return usagef("the backup and its passphrase cannot both be on standard input: name a file for one")
		}
		in, closeIn, err := a.openInput(args[0])
		if err != nil {
			return err
		}
		defer closeIn()
		h, image, err := backup.OpenWithAny(in, func() ([]string, error) {
			if args[0] == "-" && secret == "" {
				return nil, usagef("the backup is encrypted: give its passphrase or unlock key with --passphrase-file")
			}
			return a.passphrases(cmd.Context(), secret, false)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", args[0], err)
		}
		options := &pb.RestoreOptions{ListenAddr: listen, AdvertiseAddr: advertise, Availability: av, Force: force, Header: &pb.BackupHeader{
			ClusterId: h.Cluster, CreatedAt: timestamppb.New(h.Created), Version: h.Version, Revision: h.Revision, Managers: h.Managers, Behind: h.Behind,
		}}
		options.Trial = trial
		r, err := a.restore(cmd.Context(), options, image)
		if err != nil {
			return err
		}
		defer a.warnOfLostImages(cmd.Context())
		return a.showRecovered(r, format)
	}}
	cmd.ValidArgsFunction = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	addJSONFlag(cmd, &format)
	cmd.Flags().BoolVarP(&force, "force", "f", false,
		"leave the cluster that the node is in, and end the managers of the backup's cluster that still answer")
	cmd.Flags().BoolVar(&trial, "trial", false,
		"test the backup in a separate cluster; --availability is then pause by default")
	cmd.Flags().StringVar(&secret, "passphrase-file", "",
		"file with the passphrase or unlock key of an encrypted backup, or - for standard input (default: prompt)")
	joinFlags(cmd, &listen, &advertise, &availability)
	return cmd
}

func (a *app) openInput(name string) (io.Reader, func(), error) {
	if name == "-" {
		return a.stdin, func() {}, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the backup: %w", err)
	}
	if st, err := f.Stat(); err == nil && st.IsDir() {
		f.Close()
		return nil, nil, fmt.Errorf("%s is a directory: name the file that `swarmnet cluster backup` wrote", name)
	}
	return f, func() { f.Close() }, nil
}

const restoreChunk = 32 << 10 // octets

// restore sends a backup to the daemon. The daemon changes nothing before it has seen the end, which it does not see if the file is damaged.
func (a *app) restore(ctx context.Context, options *pb.RestoreOptions, image io.Reader) (*pb.RecoveryResponse, error) {
	conn, err := a.dialSocket(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewRecoveryClient(conn).Restore(ctx)
	if err != nil {
		return nil, err
	}
	m := &pb.RestoreRequest{Options: options}
	for {
		if err := stream.Send(m); errors.Is(err, io.EOF) {
			break // refused: the answer says why
		} else if err != nil {
			return nil, err
		}
		b := make([]byte, restoreChunk)
		n, err := image.Read(b)
		if n == 0 && errors.Is(err, io.EOF) {
			break
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		m = &pb.RestoreRequest{Data: b[:n]}
	}
	return stream.CloseAndRecv()
}
