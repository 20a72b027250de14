package cli

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/client/parse"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// stopFlags are the flags of commands that stop sandboxes.
type stopFlags struct {
	seconds int
	signal  string
}

func (f *stopFlags) add(a *app, cmd *cobra.Command) {
	cmd.Flags().IntVarP(&f.seconds, "time", "t", 0, "seconds between the stop signal and SIGKILL (default: the container's stop timeout)")
	cmd.Flags().StringVarP(&f.signal, "signal", "s", "", "signal to send instead of the container's stop signal")
	a.mustCompleteFlag(cmd, "signal", completeSignals)
	a.mustCompleteFlag(cmd, "time", cobra.NoFileCompletions)
}

func (f *stopFlags) request(cmd *cobra.Command) (*pb.StopSandboxRequest, error) {
	req := &pb.StopSandboxRequest{}
	if cmd.Flags().Changed("time") {
		grace, err := parse.Seconds("time", f.seconds)
		if err != nil {
			return nil, usageError{err}
		}
		req.Grace = durationpb.New(grace)
	}
	name, err := parse.Signal("signal", f.signal)
	if err != nil {
		return nil, usageError{err}
	}
	req.Signal = name
	return req, nil
}

type stopCall func(pb.LocalClient, context.Context, *pb.StopSandboxRequest, ...grpc.CallOption) (*pb.Sandbox, error)

func (a *app) stopEach(f *stopFlags, call stopCall) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		req, err := f.request(cmd)
		if err != nil {
			return err
		}
		local, err := a.ops().Local(cmd.Context())
		if err != nil {
			return err
		}
		return a.eachAtOnce(args, func(ref string) error {
			_, err := call(local, cmd.Context(), &pb.StopSandboxRequest{Ref: ref, Grace: req.Grace, Signal: req.Signal})
			return err
		})
	}
}

func (a *app) restartCmd() *cobra.Command {
	var f stopFlags
	cmd := &cobra.Command{Use: "restart NAME…", Short: "Stop containers on this node and start them again", Args: atLeast("NAME"), ValidArgsFunction: a.completeSandboxes(0, ownSandbox),
		Long: `Stop containers on this node and start them again, with the same addresses, names and ports. A
stopped container is started.

Like docker restart. A container that was created with --rm is not removed.`,
		Example: "  swarmnet restart -t 5 db",
		RunE:    a.stopEach(&f, pb.LocalClient.RestartSandbox)}
	f.add(a, cmd)
	return cmd
}

func (a *app) killCmd() *cobra.Command {
	signal := "SIGKILL"
	cmd := &cobra.Command{Use: "kill NAME…", Short: "Send a signal to containers on this node", Args: atLeast("NAME"), ValidArgsFunction: a.completeSandboxes(0, running),
		Long: `Send a signal to the commands of containers on this node.

Like docker kill, with this difference: if the command then exits, the restart policy starts it
again, unless the signal was SIGKILL, SIGTERM, SIGINT, SIGQUIT or the container's stop signal.`,
		Example: "  swarmnet kill db\n  swarmnet kill -s HUP web proxy",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := parse.Signal("signal", signal)
			if err == nil && name == "" {
				err = fmt.Errorf("--signal \"\": expected a signal")
			}
			if err != nil {
				return usageError{err}
			}
			local, err := a.ops().Local(cmd.Context())
			if err != nil {
				return err
			}
			return a.eachAtOnce(args, func(ref string) error {
				_, err := local.SignalSandbox(cmd.Context(), &pb.SignalSandboxRequest{Ref: ref, Signal: name})
				return err
			})
		}}
	cmd.Flags().StringVarP(&signal, "signal", "s", signal, "name or number of the signal")
	a.mustCompleteFlag(cmd, "signal", completeSignals)
	return cmd
}

func (a *app) renameCmd() *cobra.Command {
	return &cobra.Command{Use: "rename NAME NEWNAME", Short: "Rename a container on this node", Args: exactly("NAME", "NEWNAME"), ValidArgsFunction: a.completeSandboxes(1, ownSandbox),
		Long: `Rename a container on this node. Other members of its networks find it only by the new name from then
on.

Like docker rename, with this difference: on a network of the cluster, a manager must be reachable.`,
		Example: "  swarmnet rename db db-old",
		RunE: func(cmd *cobra.Command, args []string) error {
			local, err := a.ops().Local(cmd.Context())
			if err != nil {
				return err
			}
			_, err = local.RenameSandbox(cmd.Context(), &pb.RenameSandboxRequest{Ref: args[0], Name: args[1]})
			return err
		}}
}

type topRow struct{ UID, PID, PPID, STime, Time, RSS, Command string }

func (a *app) topCmd() *cobra.Command {
	var ref string
	cmd := lsCmd(a, lister[*pb.Process, topRow]{
		use: "top NAME", short: "List the processes of a task or container",
		long: `List the processes of a container on this node, or of a task on any node, with their process ids on the
host.

Like docker top, but with --format instead of options of ps. RSS is the resident memory in KiB.`,
		example: "  swarmnet top db\n  swarmnet top db -q",
		columns: []column[topRow]{{"UID", "UID"}, {"PID", "PID"}, {"PPID", "PPID"}, {"STIME", "STime"}, {"TIME", "Time"}, {"RSS", "RSS"}, {"CMD", "Command"}},
		quiet:   func(r topRow) string { return r.PID }, quietText: "show only process ids",
		list: func(ctx context.Context, _ listFlags) ([]*pb.Process, error) {
			local, ref, err := a.enter(ctx, ref)
			if err != nil {
				return nil, err
			}
			r, err := local.Top(ctx, &pb.ObjectRef{Ref: ref})
			return r.GetProcesses(), err
		},
		row: func(p *pb.Process, noTrunc bool) topRow {
			started := p.GetStarted().AsTime()
			stime := started.Format("15:04")
			if a.now().Sub(started) > 24*time.Hour {
				stime = started.Format("Jan02")
			}
			cpu := p.GetCpu().AsDuration()
			return topRow{
				UID: p.GetUser(), PID: strconv.Itoa(int(p.GetPid())), PPID: strconv.Itoa(int(p.GetParent())), STime: stime,
				Time: fmt.Sprintf("%02d:%02d:%02d", int(cpu.Hours()), int(cpu.Minutes())%60, int(cpu.Seconds())%60),
				RSS:  strconv.FormatUint(p.GetMemory()>>10, 10), Command: truncate(p.GetCommand(), 80, noTrunc),
			}
		},
	})
	inner := cmd.RunE
	cmd.Args, cmd.ValidArgsFunction = exactly("NAME"), a.completeTasks(1, running)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ref = args[0]
		return inner(cmd, nil)
	}
	return cmd
}

// ownSandbox reports whether a sandbox belongs to no service.
func ownSandbox(s sandboxInfo) bool { return s.Service == "" }
