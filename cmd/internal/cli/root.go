// Package cli is the command line, with a file for each noun. It is a gRPC client of a daemon's socket or of a
// manager.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/internal/version"
)

// app is the state of one invocation, shared by all commands.
type app struct {
	line           []string // the arguments, without the name of the program
	stdin          io.Reader
	stdout, stderr io.Writer
	host           string
	certPath       string
	dialing        sync.Mutex
	conn           *grpc.ClientConn
	dialed         *client.Client // has conn
	node           string         // the node that a manager relays a node's requests to
	nodes          relay.Pool
	now            func() time.Time
	old            oldAnswers
	timeout        time.Duration // see addTimeoutFlag
	atOnce         int           // number of objects that one command handles at the same time
	retryNote      sync.Once
	stackWarnings  onceFilter
	sharesTerminal bool // another program shows the progress
}

// Run runs a command line. args do not include the program's name. It returns the exit status: 0 for success, 1 for a
// failure, 2 for wrong usage.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	a := &app{stdin: stdin, stdout: stdout, stderr: stderr, now: time.Now, atOnce: parallel.Width}
	root := a.root(args...)
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	a.nodes.Close()
	if a.conn != nil {
		a.conn.Close()
	}
	a.old.warn(stderr, a.now())
	return report(stderr, cmd, err)
}

// Commands returns the tree of all commands, for manual pages and completion scripts. Use Run to run one.
func Commands() *cobra.Command { return (&app{}).root() }

// root returns the tree of commands. If a command line begins with one of them, the tree may have only that one,
// because building them all takes a large part of a short command's time.
func (a *app) root(line ...string) *cobra.Command {
	a.line = line
	root := &cobra.Command{
		Use:           "swarmnet",
		Short:         "A network control plane for clusters of hosts",
		Version:       version.Version,
		SilenceErrors: true,
		SilenceUsage:  true,
		// Parse the flags before the noun first: `service create --host` and `swarmnet --host` are different flags.
		TraverseChildren: true,
	}
	group(root)
	root.Flags().BoolP("version", "v", false, "print the version of this program")
	root.SetFlagErrorFunc(flagError)
	root.SetUsageFunc(withPlainSwitches(root.UsageFunc()))
	root.CompletionOptions.HiddenDefaultCmd = false
	defaultHost := "unix:///run/swarmnet/swarmnet.sock"
	if h := os.Getenv("SWARMNET_HOST"); h != "" {
		defaultHost = h
	}
	root.PersistentFlags().StringVarP(&a.host, "host", "H", defaultHost, "daemon to connect to: unix:///PATH, or HOST:PORT of managers, separated by commas (SWARMNET_HOST)")
	root.PersistentFlags().StringVar(&a.certPath, "cert-path", os.Getenv("SWARMNET_CERT_PATH"), "directory with the admin certificate for --host HOST:PORT (SWARMNET_CERT_PATH)")
	root.PersistentFlags().String("context", "", "saved connection to use instead of --host (SWARMNET_CONTEXT)")
	a.mustCompleteFlag(root, "context", completeContexts())
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		if err := expandPathFlags(cmd); err != nil {
			return err
		}
		if err := a.checkNodeFlag(cmd); err != nil {
			return err
		}
		return a.applyContext(cmd)
	}
	commands := a.sandboxCmds()
	maps.Copy(commands, a.hostCmds())
	maps.Copy(commands, builders{
		"address": a.addressCmd, "capture": a.captureCmd, "cluster": a.clusterCmd, "config": a.configCmd,
		"container": a.containerCmd, "context": a.contextCmd, "dashboard": a.dashboardCmd, "diff": a.diffCmd,
		"doctor": a.doctorCmd, "events": a.eventsCmd, "flows": a.flowsCmd, "image": a.imageCmd,
		"info": a.clusterInfoCmd, "network": a.networkCmd, "node": a.nodeCmd,
		"secret": a.secretCmd, "service": a.serviceCmd, "stack": a.stackCmd, "system": a.systemCmd,
		"trace": a.traceCmd, "version": a.versionCmd, "volume": a.volumeCmd,
		"port-forward": a.portForwardCmd, "compose": a.composeCmd,
		"inspect": func() *cobra.Command { return a.inspectAnyCmd("") },
	})
	if len(line) > 2 && (line[0] == "--host" || line[0] == "-H") {
		line = line[2:]
	}
	if len(line) > 0 && commands[line[0]] != nil {
		root.AddCommand(commands[line[0]]())
	} else {
		root.AddCommand(append(commands.all(), a.imageShortcuts()...)...)
	}
	a.addNodeFlag(root)
	groupCommands(root)
	a.finish(root)
	return root
}

// builders has the functions that build commands, by the commands' names.
type builders map[string]func() *cobra.Command

func (b builders) all() (commands []*cobra.Command) {
	for _, name := range slices.Sorted(maps.Keys(b)) {
		commands = append(commands, b[name]())
	}
	return commands
}

func (a *app) sandboxCmds() builders {
	return builders{
		"attach": a.attachCmd, "exec": a.execCmd, "kill": a.killCmd, "logs": a.logsCmd, "port": a.portCmd,
		"prune": a.pruneCmd, "ps": a.psCmd, "rename": a.renameCmd, "restart": a.restartCmd, "rm": a.rmCmd,
		"run": a.runCmd, "start": a.startCmd, "stats": a.statsCmd, "stop": a.stopCmd, "top": a.topCmd,
		"wait": a.waitCmd, "cp": a.cpCmd, "update": a.sandboxUpdateCmd,
	}
}

// group configures a command that only has subcommands. Without arguments it prints its help. An unknown subcommand
// is an error.
func group(cmd *cobra.Command) *cobra.Command {
	cmd.Args = cobra.ArbitraryArgs
	cmd.Flags().SetInterspersed(false) // the flags after an unknown subcommand are not the fault
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return usagef("%s has no command %q: %s", cmd.CommandPath(), args[0], suggestCommand(cmd, args[0]))
	}
	return cmd
}

// exitStatus is the exit status of a command that was run in a sandbox. It is not an error of this program.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// usageError is an error in the command line.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// exitError is an error with its own exit status.
type exitError struct {
	error
	code int
}

func (e exitError) Unwrap() error { return e.error }

func report(stderr io.Writer, cmd *cobra.Command, err error) int {
	var (
		st    exitStatus
		usage usageError
		exit  exitError
	)
	switch {
	case err == nil:
		return 0
	case errors.As(err, &st):
		return int(st)
	}
	text := withCommand(strings.TrimSpace(explain(err)), cmd)
	fmt.Fprintf(stderr, "Error: %s\n", printable(strings.ReplaceAll(text, "\n", "; ")))
	switch {
	case errors.As(err, &exit):
		return exit.code
	case errors.As(err, &usage):
		return 2
	}
	return 1
}

// exactly, atLeast, atMost and between check the number of arguments. Their errors name the missing arguments.
func exactly(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != len(names) {
			return usagef("`%s` takes %s: %d given; see `%s --help`", cmd.CommandPath(), wanted(names), len(args), cmd.CommandPath())
		}
		return nil
	}
}

func atLeast(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return usagef("`%s` needs %s: see `%s --help`", cmd.CommandPath(), strings.Join(names, " "), cmd.CommandPath())
		}
		return nil
	}
}

func atMost(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 {
			return usagef("`%s` takes one %s or none: %d given; see `%s --help`", cmd.CommandPath(), name, len(args), cmd.CommandPath())
		}
		return nil
	}
}

func wanted(names []string) string {
	if len(names) == 0 {
		return "no arguments"
	}
	return strings.Join(names, " ")
}
