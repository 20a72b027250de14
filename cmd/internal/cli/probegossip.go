//go:build linux && !client

package cli

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/cmd/internal/daemon"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// probeGossipCmd returns the command that prints how many peers of a node accept one of its stored gossip keys.
func (a *app) probeGossipCmd() *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{Use: "gossip DATA-DIR", Args: exactly("DATA-DIR")}
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		set, err := daemon.StoredAssignments(args[0])
		if err != nil {
			return err
		}
		var peers []netip.AddrPort
		for id, n := range set.Nodes {
			if id != set.Self && n.Description.GossipAddr.IsValid() {
				peers = append(peers, n.Description.GossipAddr)
			}
		}
		n, err := probe.GossipKeys(set.Cluster, peers, timeout)
		if err == nil {
			fmt.Fprintln(a.stdout, n)
		}
		return err
	}
	cmd.Flags().DurationVar(&timeout, "timeout", time.Second, "time to wait for answers")
	return cmd
}
