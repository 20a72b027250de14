package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/doctor/trace"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// traceStep is a line of `trace`.
type traceStep struct{ Step, Verdict, Found, Why string }

func (a *app) traceCmd() *cobra.Command {
	var format string
	cmd := &cobra.Command{Use: "trace FROM TO[:PORT]", Short: "Trace the path of a packet from a task or a container",
		Long: `Trace the path of a packet from FROM to TO. FROM is a task or a container on this node. On a manager it
may be on any node, and a service stands for one of its tasks. TO is a name, an address, or :PORT for
a published port. Each step prints its result. Connections are tested from inside the container. The
trace ends at the first step that fails, with the reason and exit status 1. Docker has no such command.

For a published port, FROM may be the address of a client outside. Nothing is sent then. The trace
checks the port's addresses and IP families, the node's firewall and the service's policy, and names
the task that this client gets with affinity. Add /udp or /sctp to PORT for these protocols.`,
		Args: exactly("FROM", "TO[:PORT]"), RunE: func(cmd *cobra.Command, args []string) error {
			if format != "text" && format != "json" {
				return usagef("--format %q: expected text or json", format)
			}
			if err := trace.ParseTarget(args[1]); err != nil {
				return usageError{err}
			}
			failed := false
			err := a.trace(cmd.Context(), args[0], args[1], func(m *pb.TraceStep) error {
				failed = failed || m.GetVerdict() == string(trace.Failed)
				return writeStep(a.stdout, format, traceStep{m.GetStep(), m.GetVerdict(), m.GetFound(), m.GetWhy()})
			})
			if err == nil && failed {
				return exitStatus(1)
			}
			return err
		}}
	cmd.Flags().StringVar(&format, "format", "text", "text or json")
	cmd.ValidArgsFunction = func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		sandboxes, _ := a.completeSandboxes(1, running)(c, args, prefix)
		services, directive := a.complete(2, serviceNames)(c, args, prefix)
		return append(sandboxes, services...), directive
	}
	return cmd
}

// trace passes each step to emit. A node's daemon sends them one by one, and remote managers all at the end.
func (a *app) trace(ctx context.Context, from, to string, emit func(*pb.TraceStep) error) error {
	conn, err := a.dial(ctx)
	if err != nil {
		return err
	}
	if a.ops().Remote != nil {
		r, err := pb.NewDiagnosisClient(conn).TraceTask(ctx, &pb.TraceTaskRequest{Task: from, To: to})
		if err != nil {
			return err
		}
		for _, step := range r.GetSteps() {
			if err := emit(step); err != nil {
				return err
			}
		}
		return nil
	}
	stream, err := pb.NewLocalClient(conn).Trace(ctx, &pb.TraceRequest{From: from, To: to})
	for err == nil {
		var step *pb.TraceStep
		if step, err = stream.Recv(); err == nil {
			err = emit(step)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// writeStep prints a step.
func writeStep(w io.Writer, format string, s traceStep) error {
	if format == "json" {
		return json.NewEncoder(w).Encode(s)
	}
	if _, err := fmt.Fprintf(w, "%-9s %-7s %s\n", s.Step, s.Verdict, printable(s.Found)); err != nil || s.Why == "" {
		return err
	}
	_, err := fmt.Fprintf(w, "%18swhy: %s\n", "", printable(s.Why))
	return err
}
