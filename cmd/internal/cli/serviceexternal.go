package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/cmd/internal/cli/specflags"
	"github.com/swarmnet/swarmnet/model"
)

// checkExternal returns an error for flags that concern tasks if the service is external.
func checkExternal(cmd *cobra.Command, flags *specflags.Flags, mode model.ServiceMode) (err error) {
	if mode != model.External {
		return nil
	}
	allowed := append(flags.ForExternal(), "detach", "quiet", "timeout")
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && err == nil && !slices.Contains(allowed, f.Name) {
			err = fmt.Errorf("--%s is about tasks, and an external service has none of its own: set it on the containers that join, with `swarmnet run`", f.Name)
		}
	})
	return err
}

// serviceCommand checks for a command. An external service must have none.
func serviceCommand(cmd *cobra.Command, f *specflags.Flags, args []string) error {
	if !f.External() {
		return commandOrImage(cmd, args)
	}
	if len(args) > 0 {
		return usagef("`%s` takes no COMMAND or IMAGE with --mode external: containers join the service, "+
			"as in `swarmnet run --label %s=NAME IMAGE`", cmd.CommandPath(), ops.ServiceLabel)
	}
	return nil
}
