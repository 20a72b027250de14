//go:build linux && !client

package cli

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/internal/lab/whoami"
)

func (a *app) whoamiCmd() *cobra.Command {
	port := 80
	cmd := &cobra.Command{
		Use: "whoami", Short: "Run a small web server that shows its task, node and client",
		Long: `Run a small web server with the pages /, /json, /bytes/N and /echo. It also answers UDP datagrams on
the same port. A response shows the task, service and node of the server, and the client's source IP.`,
		Args: exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return whoami.Run(cmd.Context(), port, whoami.Identity(os.Getenv))
		},
	}
	cmd.Flags().IntVar(&port, "port", port, "TCP and UDP port to serve")
	return cmd
}
