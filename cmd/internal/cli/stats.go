package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// statsInterval is the time between two readings. The share of processor time refers to it.
const statsInterval = time.Second

type statsRow struct{ ID, Name, CPUPerc, MemUsage, NetIO, PIDs string }

// statsReader keeps the last two readings.
type statsReader struct {
	a           *app
	refs        []string
	redraw      bool
	before, now map[string]*pb.SandboxStats
}

func (a *app) statsCmd() *cobra.Command {
	var once bool
	r := &statsReader{a: a}
	cmd := lsCmd(a, lister[*pb.SandboxStats, statsRow]{
		use: "stats [NAME…]", short: "Show the resource usage of tasks and containers",
		long: `Show the CPU usage, memory and traffic of the running containers and tasks on this node. 100% is
one CPU. NET I/O has the bytes received and sent. From a manager, NAME may also be a service, or a task
on any node.

Like docker stats, but the table is only refreshed on a terminal, and there is no BLOCK I/O.`,
		example: "  swarmnet stats\n  swarmnet stats --no-stream --format json db",
		columns: []column[statsRow]{
			{"SANDBOX ID", "ID"}, {"NAME", "Name"}, {"CPU %", "CPUPerc"}, {"MEM USAGE / LIMIT", "MemUsage"},
			{"NET I/O", "NetIO"}, {"PIDS", "PIDs"},
		},
		quiet: func(r statsRow) string { return r.ID }, list: r.next, row: r.row,
	})
	table := cmd.RunE
	cmd.Args, cmd.ValidArgsFunction = cobra.ArbitraryArgs, a.completeTasks(0, running)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r.refs, r.redraw = args, !once && isTerminal(a.stdout)
		for {
			err := table(cmd, nil)
			if r.redraw && cmd.Context().Err() != nil {
				return nil
			}
			if err != nil || !r.redraw {
				return err
			}
		}
	}
	cmd.Flags().BoolVar(&once, "no-stream", false, "show one table and end")
	return cmd
}

// next returns the reading after another interval.
func (r *statsReader) next(ctx context.Context, _ listFlags) ([]*pb.SandboxStats, error) {
	if r.now == nil {
		if _, err := r.read(ctx); err != nil {
			return nil, err
		}
	}
	select {
	case <-ctx.Done():
	case <-time.After(statsInterval):
	}
	all, err := r.read(ctx)
	if err == nil && r.redraw {
		fmt.Fprint(r.a.stdout, "\033[H\033[J")
	}
	ordered.SortBy(all, func(s *pb.SandboxStats) string { return ordered.NaturalKey(s.GetName()) })
	return all, err
}

// read looks the names up each time, so that it follows updates.
func (r *statsReader) read(ctx context.Context) (all []*pb.SandboxStats, _ error) {
	byNode := map[string][]string{}
	if len(r.refs) == 0 {
		if _, err := r.a.ops().Local(ctx); err != nil {
			return nil, err
		}
		byNode[""] = nil
	}
	for _, ref := range r.refs {
		tasks, err := r.a.locate(ctx, ref, true)
		if err != nil {
			return nil, err
		}
		for _, t := range tasks {
			byNode[t.GetNode()] = append(byNode[t.GetNode()], t.GetId())
		}
	}
	for node, refs := range byNode {
		resp, err := pb.NewLocalClient(r.a.conn).Stats(onNode(ctx, node), &pb.StatsRequest{Refs: refs})
		if err != nil {
			return nil, err
		}
		all = append(all, resp.GetSandboxes()...)
	}
	r.before, r.now = r.now, map[string]*pb.SandboxStats{}
	for _, s := range all {
		r.now[s.GetId()] = s
	}
	return all, nil
}

func (r *statsReader) row(s *pb.SandboxStats, noTrunc bool) statsRow {
	cpu, limit := "-", "-"
	if was := r.before[s.GetId()]; was != nil {
		used := max(0, s.GetCpu().AsDuration()-was.GetCpu().AsDuration())
		passed := max(statsInterval, s.GetAt().AsTime().Sub(was.GetAt().AsTime()))
		cpu = fmt.Sprintf("%.2f%%", 100*used.Seconds()/passed.Seconds())
	}
	if s.GetMemoryLimit() != 0 {
		limit = binarySize(s.GetMemoryLimit())
	}
	return statsRow{
		ID: shortID(s.GetId(), noTrunc), Name: s.GetName(), CPUPerc: cpu, PIDs: fmt.Sprint(s.GetPids()),
		MemUsage: binarySize(s.GetMemory()) + " / " + limit,
		NetIO:    decimalSize(s.GetReceived()) + " / " + decimalSize(s.GetSent()),
	}
}

func decimalSize[N int64 | uint64](n N) string { return units.HumanSize(float64(n)) }

func binarySize(n uint64) string { return units.BytesSize(float64(n)) }
