package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/doctor/flows"
	"github.com/swarmnet/swarmnet/overlay/tally"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// flowRow is a line of `flows`. Templates use its field names.
type flowRow struct {
	From, FromKind, FromService, FromNode string
	To, ToKind, ToService, ToNode         string
	Port                                  uint32
	Protocol, Verdict                     string
	Connections                           uint64
	Last                                  time.Time
	LastSeen                              string
	Answered, Reset, Unanswered           uint64
	Outcome                               string
}

// outcomeOf describes how the connections of a flow have ended. It has numbers unless all have ended alike.
func outcomeOf(f *pb.Flow) string {
	counts := []uint64{f.GetAnswered(), f.GetResets(), f.GetUnanswered()}
	total := f.GetAnswered() + f.GetResets() + f.GetUnanswered()
	var parts []string
	for i, outcome := range []string{flows.Answered, flows.Reset, flows.Unanswered} {
		switch n := counts[i]; {
		case n == 0:
		case n == total && n == f.GetConnections():
			return outcome
		default:
			parts = append(parts, fmt.Sprint(n, " ", outcome))
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "-")
}

var flowColumns = []column[flowRow]{
	{"FROM", "From"}, {"TO", "To"}, {"PORT", "Port"}, {"PROTOCOL", "Protocol"}, {"VERDICT", "Verdict"},
	{"CONNECTIONS", "Connections"}, {"LAST SEEN", "LastSeen"},
}

type flowPrinter = func(io.Writer, []flowRow) error

func (a *app) flowsCmd() *cobra.Command {
	var (
		req              pb.ListFlowsRequest
		since, format    string
		follow, outcomes bool
	)
	cmd := &cobra.Command{
		Use: "flows", Short: "Show the connections of the last hour by source and destination",
		Long: `Show the connections of the last hour by source and destination, on all nodes. The verdict is
accepted, refused (by a policy, or between networks), no-backend, or unresolved for an unknown name.
The outcome of a container's TCP connections is answered, reset or unanswered. A connection counts
when it begins. Notes on standard error name the nodes that have not answered, and traffic that was
not counted. Docker has no such command.

The from and to filters take a service, task, container or node, an outside address or range, or
"outside". The service and node filters match both ends.`,
		Example: `  swarmnet flows --by-service
  swarmnet flows --since 10m --filter to=web --filter verdict=refused
  swarmnet flows --filter from=outside --format json`,
		Args: exactly(), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			show, err := newFlowPrinter(format, follow, outcomes)
			if err != nil {
				return err
			}
			if format == "table" && !outcomes {
				show = notingFailures(show, a.stderr)
			}
			c, err := a.prepareFlows(cmd.Context(), &req, since)
			if err != nil {
				return err
			}
			if follow {
				return a.followFlows(cmd.Context(), c, &req, show)
			}
			r, err := c.ListFlows(cmd.Context(), &req)
			if err != nil {
				return err
			}
			return a.showFlows(r, nil, show)
		},
	}
	keys, fl := sortedKeys(flows.FilterValues), cmd.Flags()
	fl.StringVar(&since, "since", "", flowsSinceHelp)
	fl.StringArrayVarP(&req.Filters, "filter", "f", nil,
		"show only matches of KEY=VALUE; keys: "+strings.Join(keys, ", "))
	fl.BoolVar(&req.ByService, "by-service", false, "aggregate the tasks of each service, and all external addresses")
	fl.BoolVar(&follow, "follow", false, "show new connections every second; with --since, earlier ones first")
	fl.BoolVar(&outcomes, "outcomes", false, "add a column with the outcomes of TCP connections")
	fl.Uint32Var(&req.Limit, "limit", flows.DefaultLimit, "most flows to show")
	fl.StringVar(&format, "format", "table", "table, json, 'table TEMPLATE' or TEMPLATE (Go)")
	a.mustCompleteFlag(cmd, "format", completeFormat("table", "json"))
	a.mustCompleteFlag(cmd, "filter", a.completeFlowFilter)
	return cmd
}

const flowsSinceHelp = "only connections since a time or a duration ago (10m), to within a minute"

func (a *app) completeFlowFilter(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	lists := map[string]names{"service": serviceNames, "from": serviceNames, "to": serviceNames, "node": nodeNames}
	values := flows.FilterValues
	if key, prefix, ok := strings.Cut(word, "="); ok && lists[key] != nil {
		values = map[string][]string{key: a.clusterRefs(lists[key], nil, prefix)}
	}
	return completeFilter(values)(cmd, args, word)
}

// prepareFlows adds --since to a request, checks it, and connects.
func (a *app) prepareFlows(ctx context.Context, req *pb.ListFlowsRequest, since string) (pb.DiagnosisClient, error) {
	now := a.now()
	from, err := parse.Moment("since", since, now)
	if err != nil {
		return nil, usageError{err}
	}
	if since != "" {
		req.Since = durationpb.New(now.Sub(from))
	}
	if _, err := flows.Parse(req); err != nil {
		return nil, usagef("--%w", err)
	}
	if req.GetSince().AsDuration() > tally.Window {
		fmt.Fprintln(a.stderr, "note: the nodes remember only the last hour")
	}
	conn, err := a.dial(ctx)
	return pb.NewDiagnosisClient(conn), err
}

// newFlowPrinter is newPrinter. A table that is followed has one heading, and fixed widths.
func newFlowPrinter(format string, follow, outcomes bool) (flowPrinter, error) {
	if follow && strings.HasPrefix(format, "table ") {
		return nil, usagef("--follow cannot align a table of your own: omit the word table")
	}
	columns := flowColumns
	end := "%v%.0v\n" // without the outcome
	if outcomes {
		columns = append(slices.Clone(columns), column[flowRow]{"OUTCOME", "Outcome"})
		end = "%-11v   %v\n"
	}
	if !follow || format != "table" && format != "" {
		return newPrinter(format, columns)
	}
	line := "%-8v   %-26v   %-26v   %-5v   %-8v   %-10v   " + end
	heading := fmt.Appendf(nil, line, "TIME", "FROM", "TO", "PORT", "PROTOCOL", "VERDICT", "CONNECTIONS", "OUTCOME")
	return func(w io.Writer, rows []flowRow) error {
		text := heading
		heading = nil
		slices.SortStableFunc(rows, func(a, b flowRow) int { return a.Last.Compare(b.Last) })
		for _, r := range printableRows(rows) {
			at := r.Last.Local().Format(time.TimeOnly)
			text = fmt.Appendf(text, line, at, r.From, r.To, r.Port, r.Protocol, r.Verdict, r.Connections, r.Outcome)
		}
		_, err := w.Write(text)
		return err
	}, nil
}

// notingFailures adds a note, once, to a table that shows failed connections as accepted.
func notingFailures(show flowPrinter, stderr io.Writer) flowPrinter {
	note := sync.OnceFunc(func() {
		fmt.Fprintln(stderr, "note: some accepted connections were reset or got no answer: --outcomes shows which")
	})
	failed := func(r flowRow) bool { return r.Verdict == flows.Accepted && r.Reset+r.Unanswered > 0 }
	return func(w io.Writer, rows []flowRow) error {
		if slices.ContainsFunc(rows, failed) {
			defer note()
		}
		return show(w, rows)
	}
}

func (a *app) followFlows(ctx context.Context, c pb.DiagnosisClient, req *pb.ListFlowsRequest, show flowPrinter) error {
	stream, err := c.WatchFlows(ctx, req)
	for told := []string(nil); err == nil; {
		var r *pb.FlowReport
		if r, err = stream.Recv(); err == nil {
			err, told = a.showFlows(r, told, show), r.GetGaps()
		}
	}
	if ctx.Err() != nil { // an interrupt is the normal end
		return nil
	}
	return err
}

// showFlows prints a report, without the gaps that have been told.
func (a *app) showFlows(r *pb.FlowReport, told []string, show flowPrinter) error {
	var rows []flowRow
	for _, f := range r.GetFlows() {
		from, to, last := f.GetFrom(), f.GetTo(), f.GetLast().AsTime().Truncate(time.Millisecond)
		rows = append(rows, flowRow{
			From: from.GetName(), FromKind: from.GetKind(), FromService: from.GetService(), FromNode: from.GetNode(),
			To: to.GetName(), ToKind: to.GetKind(), ToService: to.GetService(), ToNode: to.GetNode(),
			Port: f.GetPort(), Protocol: f.GetProtocol(), Verdict: f.GetVerdict(), Connections: f.GetConnections(),
			Last: last, LastSeen: ago(last, a.now()),
			Answered: f.GetAnswered(), Reset: f.GetResets(), Unanswered: f.GetUnanswered(), Outcome: outcomeOf(f),
		})
	}
	if err := show(a.stdout, rows); err != nil {
		return err
	}
	for _, gap := range r.GetGaps() {
		if !slices.Contains(told, gap) {
			fmt.Fprintln(a.stderr, "note:", printable(gap))
		}
	}
	return nil
}
