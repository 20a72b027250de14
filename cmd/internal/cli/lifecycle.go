package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) stopCmd() *cobra.Command {
	var f stopFlags
	cmd := &cobra.Command{Use: "stop NAME…", Short: "Stop containers on this node", Args: atLeast("NAME"), ValidArgsFunction: a.completeSandboxes(0, running),
		Long: `Stop containers on this node. Each gets its stop signal, and SIGKILL after its stop timeout. Their
published ports stay open until they exit. They keep their addresses.

Like docker stop. The restart policy does not start a stopped container again. With --restart always,
it starts when the daemon does.`,
		Example: "  swarmnet stop db\n  swarmnet stop $(swarmnet ps -q --filter label=tier=test)",
		RunE:    a.stopEach(&f, pb.LocalClient.StopSandbox)}
	f.add(a, cmd)
	return cmd
}

func (a *app) startCmd() *cobra.Command {
	var attach, interactive bool
	cmd := &cobra.Command{Use: "start NAME…", Short: "Start stopped containers on this node", Args: atLeast("NAME"), ValidArgsFunction: a.completeSandboxes(0, notRunning),
		Long: `Start stopped containers on this node, with their previous addresses and names. A running container is
left alone.

Like docker start. -a shows the output of one container, forwards signals, and returns its exit status,
like run. If the container is already running, -a shows its output from now on, like attach.`,
		Example: "  swarmnet start db\n  swarmnet start -ai shell",
		RunE: func(cmd *cobra.Command, args []string) error {
			if (attach || interactive) && len(args) > 1 {
				return usagef("-a and -i take only one NAME: %d given", len(args))
			}
			local, err := a.ops().Local(cmd.Context())
			if err != nil {
				return err
			}
			if !attach && !interactive {
				return a.eachAtOnce(args, func(ref string) error {
					_, err := local.StartSandbox(cmd.Context(), &pb.ObjectRef{Ref: ref})
					return err
				})
			}
			return ownFailures(a.startAttached(cmd.Context(), local, args[0], interactive))
		}}
	cmd.Flags().BoolVarP(&attach, "attach", "a", false, "attach to the output and return the command's exit status")
	cmd.Flags().BoolVarP(&interactive, "interactive", "i", false, "like -a, and attach standard input if the container was created with -i")
	return cmd
}

func (a *app) startAttached(ctx context.Context, local pb.LocalClient, ref string, interactive bool) error {
	s, _, err := a.ops().Sandbox(ctx, ref)
	if err != nil {
		return err
	}
	if interactive && !s.Spec.Task.Stdin {
		return fmt.Errorf("standard input of container %s is not open: it was created without -i", s.Spec.Name)
	}
	if s.Service != "" { // the daemon explains why it does not start tasks
		_, err := local.StartSandbox(ctx, &pb.ObjectRef{Ref: string(s.ID)})
		return err
	}
	err = a.follow(ctx, local, s, following{start: true, interactive: interactive, detachable: !s.Spec.AutoRemove})
	if failed, ok := errors.AsType[notStarted](err); ok {
		return failed.error
	}
	return err
}

func (a *app) rmCmd() *cobra.Command {
	var force, volumes bool
	cmd := &cobra.Command{Use: "rm NAME…", Short: "Remove containers on this node", Args: atLeast("NAME"),
		Long: `Remove containers on this node, with their addresses, names and output. Their volumes stay.

Like docker rm, but without --link. A service's task is removed with its service.
"swarmnet prune" removes all stopped containers.`,
		Example: "  swarmnet rm db\n  swarmnet rm -f $(swarmnet ps -aq --filter is-task=false)",
		RunE: func(cmd *cobra.Command, args []string) error {
			local, err := a.ops().Local(cmd.Context())
			if err != nil {
				return err
			}
			return a.eachAtOnce(args, func(ref string) error {
				req := &pb.RemoveSandboxRequest{Ref: ref, Force: force, Volumes: volumes}
				_, err := local.RemoveSandbox(cmd.Context(), req)
				return err
			})
		}}
	cmd.ValidArgsFunction = a.completeSandboxes(0, func(s sandboxInfo) bool { return s.Service == "" && (force || notRunning(s)) })
	cmd.Flags().BoolVarP(&force, "force", "f", false, "kill running containers first")
	cmd.Flags().BoolVarP(&volumes, "volumes", "v", false, "also delete the anonymous volumes created for them")
	return cmd
}

func (a *app) waitCmd() *cobra.Command {
	return &cobra.Command{Use: "wait NAME…", Short: "Wait for containers to stop, and print their exit status", Args: atLeast("NAME"), ValidArgsFunction: a.completeSandboxes(0, running),
		Long: `Wait until containers on this node have stopped, and print the exit status of each.

Like docker wait. For a container that has already stopped, the status is printed immediately.`,
		Example: "  swarmnet wait job",
		RunE: func(cmd *cobra.Command, args []string) error {
			local, err := a.ops().Local(cmd.Context())
			if err != nil {
				return err
			}
			return a.inOrder(args, len(args), func(ref string) (string, error) {
				m, err := local.WaitSandbox(cmd.Context(), &pb.ObjectRef{Ref: ref})
				return strconv.Itoa(int(m.GetStatus().GetExitCode())), err
			})
		}}
}
