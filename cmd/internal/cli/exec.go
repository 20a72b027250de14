package cli

import (
	"cmp"
	"context"
	"os"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/parse"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// execution is a command to run in a sandbox.
type execution struct {
	ref              string
	command, env     []string
	dir, user        string
	interactive, tty bool
}

func (a *app) execCmd() *cobra.Command {
	var (
		e   execution
		env []string
	)
	cmd := &cobra.Command{Use: "exec [FLAGS] NAME [--] COMMAND [ARG…]", DisableFlagsInUseLine: true, Short: "Run a command in a task or container", Args: atLeast("NAME", "COMMAND"),
		Long: `Run a command in a container on this node or, from a manager, in a task on any node. It has
the network and the files of that container. The exit status is that of the command,
or 125 if swarmnet itself fails, 126 if the command cannot be run, and 127 if it is not found.

Like docker exec, with these differences:
  - If NAME runs a host program, the command is a program of that host, too.
  - SIGINT, SIGTERM, SIGHUP and SIGQUIT are forwarded to it.
  - There is no --detach, no --env-file and no --privileged.`,
		Example: "  swarmnet exec -it web.1 -- sh\n  swarmnet exec db cat /etc/hosts",
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			e.ref, e.command = args[0], args[1:]
			if e.command[0] == "--" { // cobra keeps "--" because flags after NAME are not parsed
				e.command = e.command[1:]
			}
			if len(e.command) == 0 {
				return ownFailures(usagef("`%s` needs a command after --", cmd.CommandPath()))
			}
			if e.env, err = parse.Env(env, os.LookupEnv); err != nil {
				return ownFailures(usageError{err})
			}
			var local pb.LocalClient
			if local, e.ref, err = a.enter(cmd.Context(), e.ref); err != nil {
				return ownFailures(err)
			}
			return ownFailures(a.exec(cmd.Context(), local, e))
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return completeCommand(cmd, args, prefix)
			}
			return a.completeTasks(1, running)(cmd, args, prefix)
		},
	}
	cmd.Flags().SetInterspersed(false)
	cmd.Flags().BoolVarP(&e.interactive, "interactive", "i", false, "attach standard input")
	cmd.Flags().BoolVarP(&e.tty, "tty", "t", false, "allocate a terminal")
	cmd.Flags().StringArrayVarP(&env, "env", "e", nil, "KEY=VALUE, or KEY to take the value from this environment; repeatable")
	cmd.Flags().StringVarP(&e.dir, "workdir", "w", "", "working directory")
	cmd.Flags().StringVarP(&e.user, "user", "u", "", "NAME|UID[:GROUP|GID] to run as (default: the container's user)")
	ownUsage(cmd)
	return cmd
}

// exec runs a command in a sandbox and waits until it ends.
func (a *app) exec(ctx context.Context, local pb.LocalClient, e execution) error {
	exit, err := a.talk(ctx, conversation{
		open:  func(ctx context.Context) (pb.Local_ExecClient, error) { return local.Exec(ctx) },
		start: &pb.ExecStart{Ref: e.ref, Command: e.command, Env: e.env, Dir: e.dir, User: e.user, Tty: e.tty, Interactive: e.interactive},
	})
	return cmp.Or(err, exitOf(exit))
}
