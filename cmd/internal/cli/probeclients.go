//go:build linux && !client

package cli

import (
	"encoding/json"
	"net/netip"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

func (a *app) probeClientsCmd() *cobra.Command {
	var first string
	var count int
	cmd := &cobra.Command{Use: "clients URL…", Args: atLeast("URL")}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		from, err := netip.ParseAddr(first)
		if err != nil {
			return usagef("--first %q: expected an address of this host", first)
		}
		return json.NewEncoder(a.stdout).Encode(probe.Clients(cmd.Context(), args, from, count, 20*time.Second))
	}
	cmd.Flags().StringVar(&first, "first", "", "address of the first client; the others follow")
	cmd.Flags().IntVar(&count, "count", 1, "clients, each of which asks every URL")
	return cmd
}
