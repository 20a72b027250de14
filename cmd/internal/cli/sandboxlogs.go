package cli

import (
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/client/parse"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// logFlags select a part of the output and its format.
type logFlags struct {
	follow, timestamps bool
	tail, since, until string
}

func (f *logFlags) add(a *app, cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.BoolVarP(&f.follow, "follow", "f", false, "follow the logs until the command exits")
	fl.StringVarP(&f.tail, "tail", "n", "all", "number of lines to show, from the end")
	fl.BoolVarP(&f.timestamps, "timestamps", "t", false, "show the time of each line")
	a.mustCompleteFlag(cmd, "tail", cobra.NoFileCompletions)
	f.addTimeRange(a, cmd)
}

func (f *logFlags) addTimeRange(a *app, cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.since, "since", "", "show only output since a time (2006-01-02T15:04:05Z) or a duration ago (10m)")
	fl.StringVar(&f.until, "until", "", "show only output before a time or a duration ago")
	for _, name := range []string{"since", "until"} {
		a.mustCompleteFlag(cmd, name, cobra.NoFileCompletions)
	}
}

// request returns the request for one sandbox.
func (f *logFlags) request(now time.Time) (*pb.LogsRequest, error) {
	tail, err := parse.Tail(f.tail)
	if err != nil {
		return nil, usageError{err}
	}
	req := &pb.LogsRequest{Follow: f.follow, Tail: tail}
	for _, m := range []struct {
		flag, value string
		to          **timestamppb.Timestamp
	}{{"since", f.since, &req.Since}, {"until", f.until, &req.Until}} {
		t, err := parse.Moment(m.flag, m.value, now)
		if err != nil {
			return nil, usageError{err}
		}
		if !t.IsZero() {
			*m.to = timestamppb.New(t)
		}
	}
	return req, nil
}

// stampLayout is RFC 3339 with always nine decimal places, so that all times have the same length.
const stampLayout = "2006-01-02T15:04:05.000000000Z07:00"

// stamped adds the time at the start of each line.
func stamped(sink func(*pb.LogChunk) error) func(*pb.LogChunk) error {
	within := map[bool]bool{} // whether the last chunk of a stream ended within a line
	return func(c *pb.LogChunk) error {
		data := c.GetData()
		if !within[c.GetStderr()] {
			data = append([]byte(c.GetAt().AsTime().UTC().Format(stampLayout)+" "), data...)
		}
		within[c.GetStderr()] = len(data) > 0 && data[len(data)-1] != '\n'
		return sink(&pb.LogChunk{Data: data, Stderr: c.GetStderr(), At: c.GetAt()})
	}
}

func (a *app) logsCmd() *cobra.Command {
	var f logFlags
	cmd := &cobra.Command{Use: "logs NAME", Short: "Show the logs of a task or container", Args: exactly("NAME"), ValidArgsFunction: a.completeTasks(1, nil),
		Long: `Show the logs of a container on this node, or of a task on any node. Standard output and standard
error stay separate. About the last 50 MiB are kept, also when the container restarts. Where
lines are missing, a line on standard error says so.

Like docker logs, but without --details. If the container has a terminal, its lines contain what the
terminal received.`,
		Example: "  swarmnet logs -f --tail 20 db\n  swarmnet logs --since 10m --timestamps db",
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := f.request(a.now())
			if err != nil {
				return err
			}
			_, ref, err := a.enter(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			s, local, err := a.ops().Sandbox(cmd.Context(), ref)
			if err != nil {
				return err
			}
			req.Task = string(s.ID)
			sink := plainLines(a.stdout, a.stderr)
			if f.timestamps {
				sink = stamped(sink)
			}
			return copyLogs(cmd.Context(), local, req, sink)
		}}
	f.add(a, cmd)
	return cmd
}
