package cli

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/daemon"
	"github.com/swarmnet/swarmnet/doctor"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// finding is a row of `doctor`.
type finding struct{ Check, Verdict, Found, Cure string }

func (a *app) doctorCmd() *cobra.Command {
	var (
		format, dataDir string
		quiet           bool
	)
	cmd := &cobra.Command{Use: "doctor", Short: "Check this host for problems with its networks",
		Long: `Check the kernel, balancer, forwarding, firewall, ports, MTU, subnets, disks, clock and certificate
of this host, and test the connections to every manager and node. Each problem is listed with its
cure. This works without the daemon, too. If there is a problem, the exit status is 1. Docker has no
such command.`,
		Args: exactly(), RunE: func(cmd *cobra.Command, _ []string) error {
			out, err := newPrinter(format, []column[finding]{{"CHECK", "Check"}, {"VERDICT", "Verdict"}, {"FOUND", "Found"}, {"CURE", "Cure"}})
			if err != nil {
				return err
			}
			if format == "table" {
				out = writeFindings
			}
			found, err := a.examine(cmd.Context(), dataDir)
			if err != nil {
				return err
			}
			rows := []finding{}
			for _, f := range found {
				if !quiet || f.Verdict != doctor.OK {
					rows = append(rows, finding{f.Check, string(f.Verdict), f.Found, f.Cure})
				}
			}
			if err := out(a.stdout, rows); err != nil {
				return err
			}
			if doctor.AnyWrong(found) {
				return exitStatus(1)
			}
			return nil
		}}
	cmd.Flags().StringVar(&format, "format", "table", "table, json, 'table TEMPLATE' or TEMPLATE (Go)")
	cmd.Flags().StringVar(&dataDir, "data-dir", "/var/lib/swarmnet", "data directory of the daemon, read if the daemon does not answer")
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "show only problems")
	return cmd
}

// writeFindings prints a table. Each cure is on its own line, because a column for it would be too wide.
func writeFindings(w io.Writer, rows []finding) error {
	tw := tabwriter.NewWriter(w, 10, 1, 3, ' ', 0)
	fmt.Fprintln(tw, "CHECK\tVERDICT\tFOUND")
	for _, r := range rows {
		fmt.Fprintf(tw, "%s\t%s\t%s\n", r.Check, r.Verdict, printable(r.Found))
		if r.Cure != "" {
			fmt.Fprintf(tw, "\t\tcure: %s\n", printable(r.Cure))
		}
	}
	return tw.Flush()
}

// examine asks the daemon for its findings. If the daemon does not answer on its socket, this process does the
// checks.
func (a *app) examine(ctx context.Context, dataDir string) ([]doctor.Finding, error) {
	path, here := strings.CutPrefix(a.host, "unix://")
	if !here {
		return nil, usagef("doctor looks at the host that it runs on: run it there, without --host %s", a.host)
	}
	local, err := a.local(ctx)
	if err != nil {
		if !filepath.IsAbs(path) {
			return nil, err
		}
		return daemon.Doctor(ctx, daemon.Config{DataDir: dataDir, RunDir: filepath.Dir(path), SocketPath: path}, err.Error(), daemon.RunningFacts{}), nil
	}
	r, err := local.Doctor(ctx, &pb.DoctorRequest{})
	if err != nil {
		return nil, err
	}
	var out []doctor.Finding
	for _, f := range r.GetFindings() {
		out = append(out, doctor.Finding{Check: f.GetCheck(), Verdict: doctor.Verdict(f.GetVerdict()), Found: f.GetFound(), Cure: f.GetCure()})
	}
	return out, nil
}
