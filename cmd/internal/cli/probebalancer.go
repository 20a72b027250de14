//go:build linux && !client

package cli

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	ingresskernel "github.com/swarmnet/swarmnet/ingress/kernel"
)

// probeBalancerCmd returns the command that prints the kernel's rules for a published TCP port.
func (a *app) probeBalancerCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "balancer PORT", Args: exactly("PORT")}
	fabric := cmd.Flags().String("fabric", "/run/swarmnet/netns/fabric", "path of the fabric's network namespace")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		port, err := strconv.ParseUint(args[0], 10, 16)
		if err != nil {
			return usagef("%q is not a port", args[0])
		}
		rules, err := ingresskernel.DescribeTCPPort(*fabric, uint16(port))
		for _, rule := range rules {
			fmt.Fprintln(a.stdout, rule)
		}
		return err
	}
	return cmd
}
