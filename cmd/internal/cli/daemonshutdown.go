//go:build linux && !client

package cli

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/cmd/internal/daemon"
)

func (a *app) daemonShutdownCmd() *cobra.Command {
	f := daemonFlags{pathsOnly: true}
	cmd := &cobra.Command{Use: "shutdown", Short: "Drain and stop all workloads of this host", Args: exactly(),
		Long: `Drain the tasks and containers of this host, stop each with its own signal and grace period, and wait
for them to exit. The managers start the tasks elsewhere if they can. Without a daemon, the workloads
are stopped without draining. At last it resets the connections to the host's published ports.
The node starts and publishes nothing until its daemon is restarted.

The unit swarmnet-shutdown.service runs this when the host shuts down.`,
		Example: `  swarmnet daemon shutdown`,
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := a.loadForThisHost(cmd, &f); err != nil {
			return err
		}
		r, err := daemon.Shutdown(cmd.Context(), f.c)
		if errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("%w: run it as root", err)
		} else if err != nil {
			return err
		}
		if r.NotDrained != "" {
			fmt.Fprintln(a.stderr, "The daemon has drained nothing:", r.NotDrained)
		}
		fmt.Fprintln(a.stdout, "All tasks and containers of this host have ended.")
		return nil
	}
	f.addPaths(cmd.Flags())
	return cmd
}
