package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/doctor"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// finding is a row of `doctor`. Kind and Object are empty if only this host was examined.
type finding struct{ Check, Verdict, Found, Cure, Kind, Object string }

func (a *app) doctorCmd() *cobra.Command {
	var (
		format, dataDir string
		quiet, local    bool
	)
	cmd := &cobra.Command{Use: "doctor [SERVICE|NODE]", Short: "Diagnose problems in the cluster and suggest fixes",
		Long: `On a manager, examine the whole cluster: the quorum, every host, the paths between the nodes,
networks, floating IPs and services. That takes at most 10 seconds with 20 nodes, and about one more
for each further 20. With SERVICE or NODE, show only that one and the problems that affect it. If a
service and a node have the same name, write service/NAME or node/NAME.

On other hosts, or with --local, check this host and its connections to the other nodes. That works
without the daemon, too.

Each problem is listed with its fix, and a summary ends the table. The exit status is 1 if there are
problems. Docker has no such command.`,
		Args: cobra.ArbitraryArgs, RunE: func(cmd *cobra.Command, args []string) error {
			out, err := newPrinter(format, []column[finding]{
				{"CHECK", "Check"}, {"VERDICT", "Verdict"}, {"FOUND", "Found"}, {"CURE", "Cure"},
				{"KIND", "Kind"}, {"OBJECT", "Object"},
			})
			if err != nil {
				return err
			}
			if format == "table" {
				out = writeFindings
			}
			found, err := a.examine(cmd.Context(), args, local, dataDir)
			if err != nil {
				return err
			}
			rows, count := []finding{}, map[doctor.Verdict]int{}
			for _, f := range found {
				count[doctor.Verdict(f.GetVerdict())]++
				if !quiet || f.GetVerdict() != string(doctor.OK) {
					rows = append(rows,
						finding{f.GetCheck(), f.GetVerdict(), ops.Found(f), f.GetCure(), f.GetKind(), f.GetName()})
				}
			}
			if format == "table" {
				rows = foldUnexamined(rows)
			}
			if err := out(a.stdout, rows); err != nil {
				return err
			}
			if format == "table" {
				count[doctor.Note] = distinctNotes(rows)
				fmt.Fprintf(a.stdout, "\nSummary: %s%s, %s, %s passed.\n", failingClients(rows),
					counted(count[doctor.Wrong], "problem"), counted(count[doctor.Note], "note"),
					counted(count[doctor.OK], "check"))
			}
			if count[doctor.Wrong] == 0 {
				return nil
			}
			return exitStatus(1)
		}}
	cmd.Flags().StringVar(&format, "format", "table", "table, json, 'table TEMPLATE' or TEMPLATE (Go)")
	cmd.Flags().StringVar(&dataDir, "data-dir", "/var/lib/swarmnet",
		"data directory of the daemon, read if the daemon does not answer")
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "show only problems and notes")
	cmd.Flags().BoolVar(&local, "local", false, "check only this host, also on a manager")
	cmd.ValidArgsFunction = a.complete(1, func(ctx context.Context, c pb.ControlClient, prefix string) ([]ref, error) {
		services, err := serviceNames(ctx, c, prefix)
		nodes, nodesErr := nodeNames(ctx, c, prefix)
		return append(services, nodes...), cmp.Or(err, nodesErr)
	})
	return cmd
}

// failsToConnect reports whether a finding is about a service's connections or lookups that keep failing.
func (f finding) failsToConnect() bool {
	return f.Kind == "service" && (f.Check == "connect" || f.Check == "name")
}

// failingClients returns the beginning of the summary. Such a finding is only a note if its cause is uncertain.
func failingClients(rows []finding) string {
	var services []string
	for _, r := range rows {
		if r.failsToConnect() && !slices.Contains(services, r.Object) {
			services = append(services, r.Object)
		}
	}
	if services == nil {
		return ""
	}
	return "connections from " + printable(someNodes(services, false)) + " are failing; "
}

// folded returns a finding without its node, so that equal findings of several nodes are the same.
func (f finding) folded() finding {
	if f.Kind == "node" {
		f.Object = ""
	}
	return f
}

// distinctNotes returns the number of notes that the table shows.
func distinctNotes(rows []finding) int {
	notes := map[finding]bool{}
	for _, r := range rows {
		if r.Verdict == string(doctor.Note) {
			notes[r.folded()] = true
		}
	}
	return len(notes)
}

// writeFindings prints a table. Each cure is on its own line, because a column for it would be too wide. Nodes with
// the same finding share a row. Failing connections come first.
func writeFindings(w io.Writer, rows []finding) error {
	var distinct []finding
	nodes := map[finding][]string{}
	for _, r := range rows {
		name := r.Object
		r = r.folded()
		nodes[r] = append(nodes[r], name)
		if len(nodes[r]) == 1 {
			distinct = append(distinct, r)
		}
	}
	rank := map[bool]int{true: 0, false: 1}
	slices.SortStableFunc(distinct, func(a, b finding) int {
		return rank[a.failsToConnect()] - rank[b.failsToConnect()]
	})
	tw := tabwriter.NewWriter(w, 10, 1, 3, ' ', 0)
	line := func(check, verdict, object, text string) {
		if len(rows) > 0 && rows[0].Kind != "" {
			verdict += "\t" + printable(object)
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\n", check, verdict, printable(text))
	}
	line("CHECK", "VERDICT", "OBJECT", "FOUND")
	for _, r := range distinct {
		object := r.Kind + " " + strings.Join(nodes[r], ", ")
		if n := len(nodes[r]); n > 3 {
			object = fmt.Sprintf("%s %s and %d more", r.Kind, nodes[r][0], n-1)
		}
		line(printable(r.Check), printable(r.Verdict), object, r.Found)
		if r.Cure != "" {
			line("", "", "", "fix: "+r.Cure)
		}
	}
	return tw.Flush()
}

// examine returns the findings of the managers. If no manager answers on this host, it returns those of the host.
func (a *app) examine(ctx context.Context, args []string, local bool, dataDir string) ([]*pb.Finding, error) {
	switch {
	case len(args) > 1 || len(args) == 1 && args[0] == "":
		return nil, usagef("`swarmnet doctor` takes one SERVICE or NODE, or nothing")
	case local && len(args) == 1:
		return nil, usagef("--local checks this host: omit %q", args[0])
	case local, a.node != "" && len(args) == 0:
		return a.examineHost(ctx, dataDir)
	case len(args) == 1:
		req := &pb.ExamineRequest{Object: args[0]}
		if kind, name, ok := strings.Cut(args[0], "/"); ok {
			req.Kind, req.Object = kind, name
		}
		return a.ops().Examine(ctx, req)
	}
	found, err := a.ops().Examine(ctx, &pb.ExamineRequest{})
	if err == nil || !strings.HasPrefix(a.host, "unix://") || ctx.Err() != nil {
		return found, err
	}
	found, hostErr := a.examineHost(ctx, dataDir)
	if inCluster := func(f *pb.Finding) bool { return f.GetCheck() == "certificate" }; a.conn != nil &&
		slices.ContainsFunc(found, inCluster) {
		note := &pb.Finding{Check: "cluster", Verdict: string(doctor.Note),
			Found: "only this host was examined", Cure: "for services and the other hosts, run this on a manager"}
		if onWorker := status.Code(err) == codes.FailedPrecondition; !onWorker {
			note.Found += ": " + status.Convert(err).Message()
		}
		found = append(found, note)
	}
	return found, hostErr
}

// examineHost asks the daemon for its findings. If the daemon does not answer on its socket, this process does the
// checks.
func (a *app) examineHost(ctx context.Context, dataDir string) (found []*pb.Finding, _ error) {
	path := strings.TrimPrefix(a.host, "unix://")
	if !a.hasNode() {
		return nil, usagef("--local checks one host: with --host %s, name it with --node", a.host)
	}
	local, err := a.local(ctx)
	if err == nil {
		r, err := local.Doctor(ctx, &pb.DoctorRequest{})
		return r.GetFindings(), err
	}
	if !filepath.IsAbs(path) || a.node != "" {
		return nil, err
	}
	return examineWithoutDaemon(ctx, dataDir, path, err)
}
