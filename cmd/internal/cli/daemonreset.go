//go:build linux && !client

package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/cmd/internal/daemon"
	"github.com/swarmnet/swarmnet/model"
)

func (a *app) daemonResetCmd() *cobra.Command {
	var (
		f      = daemonFlags{pathsOnly: true}
		o      daemon.ResetOptions
		format string
	)
	cmd := &cobra.Command{Use: "reset", Short: "Remove all of swarmnet's state from this host", Args: exactly(),
		Long: `Remove all of swarmnet's state from this host: tasks and containers, namespaces, interfaces, firewall
and routing rules, and the daemon's files. Kernel settings that the daemon has changed are restored.
If containerd runs, containers and images are removed, too. If Docker runs, it loses the cluster's
networks. Volumes stay. Stop the daemon first.

It refuses a manager without which the cluster would have no quorum.`,
		Example: `  swarmnet daemon reset --check
  swarmnet daemon reset --keep-data`,
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := checkJSONFlag(format); err != nil {
			return err
		}
		if err := a.loadForThisHost(cmd, &f); err != nil {
			return err
		}
		f.c.Logger = slog.New(slog.NewTextHandler(a.stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
		r, err := daemon.Reset(cmd.Context(), f.c, o)
		switch {
		case errors.Is(err, fs.ErrPermission):
			return fmt.Errorf("%w: run it as root", err)
		case err != nil:
			return err
		case format != "":
			return a.printLine(r)
		case o.Check:
			fmt.Fprintln(a.stdout, "This host can be reset.")
		default:
			a.printReset(r)
		}
		return nil
	}
	fl := cmd.Flags()
	fl.BoolVarP(&o.Force, "force", "f", false, "reset even if the cluster loses its quorum or its only manager")
	fl.BoolVar(&o.KeepData, "keep-data", false, "keep the data directory: the node comes back when the daemon starts")
	fl.BoolVar(&o.Check, "check", false, "change nothing, and fail if the cluster needs this node; the daemon may run")
	fl.StringVar(&f.c.DataDir, "data-dir", "",
		"directory for persistent state (default: that of the last daemon since boot, or /var/lib/swarmnet)")
	fl.StringVar(&f.c.Containerd, "containerd", containerd.DefaultSocket, "socket of containerd, which runs images")
	fl.StringVar(&f.c.DockerSocket, "docker-socket", "auto", "socket of the Docker engine, or off")
	f.addPaths(fl)
	addJSONFlag(cmd, &format)
	return cmd
}

// addPaths adds the flags by which a subcommand finds the daemon of this host.
func (f *daemonFlags) addPaths(fl *pflag.FlagSet) {
	fl.StringVar(&f.config, "config", "", "YAML file of the daemon, for its directories")
	fl.StringVar(&f.c.RunDir, "run-dir", "/run/swarmnet", "directory for runtime files")
	fl.StringVar(&f.c.SocketPath, "socket", "", "socket of the local API (default RUN-DIR/swarmnet.sock)")
}

// loadForThisHost reads the configuration for a subcommand of `swarmnet daemon`. It refuses flags that would be
// ignored, because the command would act on another daemon than the user means.
func (a *app) loadForThisHost(cmd *cobra.Command, f *daemonFlags) error {
	if cmd.Flags().Changed("host") || !strings.HasPrefix(a.host, "unix://") {
		return usagef("`%s` acts on this host, not on %s: run it without --host and SWARMNET_HOST",
			cmd.CommandPath(), a.host)
	}
	if cmd.Parent().Flags().NFlag() > 0 {
		return usagef("the flags of `%s` come after the word %s", cmd.CommandPath(), cmd.Name())
	}
	return f.load(cmd.Flags())
}

func (a *app) printReset(r daemon.ResetResult) {
	fmt.Fprintf(a.stdout, "This host is reset. Tasks and containers removed: %d\n", r.Workloads)
	for _, s := range r.Restored {
		fmt.Fprintln(a.stdout, "Restored", s)
	}
	for _, s := range r.Kept {
		fmt.Fprintln(a.stdout, "Kept", s)
	}
	if r.Node == "" {
		return
	}
	id := model.ShortID(r.Node)
	steps := "`swarmnet node rm " + id + "`"
	if r.Manager {
		steps = "`swarmnet node demote " + id + "` and " + steps
	}
	fmt.Fprintf(a.stderr, "The cluster still lists this node. If it is gone for good, run %s on a manager.\n", steps)
}
