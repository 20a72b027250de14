//go:build linux && !client

package cli

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/internal/lab"
)

func labSlowCmd(name *string) *cobra.Command {
	var line lab.Line
	var upload string
	cmd := &cobra.Command{
		Use: "slow NODE|HOME ROUND-TRIP", Short: "Delay the link of a node or home, and limit its upload",
		Args: exactly("NODE|HOME", "ROUND-TRIP"),
	}
	cmd.Flags().StringVar(&upload, "upload", "", "speed of the upload, such as 2mbit (default: unlimited)")
	cmd.Flags().DurationVar(&line.Queue, "queue", lab.DefaultQueue, "longest wait of a packet for the upload")
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, text string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 1 {
			return []string{"0", "30ms", "900ms"}, cobra.ShellCompDirectiveNoFileComp
		}
		names, directive := completeLabNodes(name)(cmd, args, text)
		if l, err := lab.Open(*name); err == nil && len(args) == 0 {
			names = append(names, l.Homes()...)
		}
		return names, directive
	}
	cmd.RunE = func(_ *cobra.Command, args []string) (err error) {
		line.RoundTrip, err = time.ParseDuration(args[1])
		if err != nil {
			return usagef("%q is not a round trip: expected a duration such as 900ms", args[1])
		}
		if upload != "" {
			line.Upload, err = lab.ParseRate(upload)
		}
		if err != nil {
			return usageError{err}
		}
		l, err := lab.Open(*name)
		if err != nil {
			return err
		}
		return l.Slow(args[0], line)
	}
	return cmd
}
