package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/trace"
)

// traceStep is a line of `trace`.
type traceStep struct{ Step, Verdict, Found, Why string }

func (a *app) traceCmd() *cobra.Command {
	var format string
	cmd := &cobra.Command{Use: "trace FROM TO[:PORT]", Short: "Trace the path of a packet from a sandbox of this node",
		Long: `Trace the path of a packet from FROM, a sandbox of this node or a service's task, to TO. TO is a
name, an address, or :PORT for a published port. Each step prints its result. Connections are tested
from inside the sandbox. The trace ends at the first step that fails, with the reason and exit
status 1. Docker has no such command.

For a published port, FROM may be the address of a client outside. Nothing is tested then, but the
trace names the task that this client gets from a service with affinity.`,
		Args: exactly("FROM", "TO[:PORT]"), RunE: func(cmd *cobra.Command, args []string) error {
			if format != "text" && format != "json" {
				return usagef("--format %q: text or json is wanted", format)
			}
			if err := trace.ParseTarget(args[1]); err != nil {
				return usageError{err}
			}
			local, err := a.local(cmd.Context())
			if err != nil {
				return err
			}
			stream, err := local.Trace(cmd.Context(), &pb.TraceRequest{From: args[0], To: args[1]})
			if err != nil {
				return err
			}
			failed := false
			for {
				m, err := stream.Recv()
				if errors.Is(err, io.EOF) {
					break
				}
				if err != nil {
					return err
				}
				failed = failed || m.GetVerdict() == string(trace.Failed)
				if err := writeStep(a.stdout, format, traceStep{m.GetStep(), m.GetVerdict(), m.GetFound(), m.GetWhy()}); err != nil {
					return err
				}
			}
			if failed {
				return exitStatus(1)
			}
			return nil
		}}
	cmd.Flags().StringVar(&format, "format", "text", "text or json")
	cmd.ValidArgsFunction = a.completeSandboxes(1, running)
	return cmd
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
