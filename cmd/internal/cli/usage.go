package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// withPlainSwitches prints a command's usage without pflag's [=true|false] behind each flag that needs no value.
func withPlainSwitches(usage func(*cobra.Command) error) func(*cobra.Command) error {
	type plain struct{ pflag.Value } // lacks the method IsBoolFlag
	return func(cmd *cobra.Command) error {
		for _, flags := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
			flags.VisitAll(func(f *pflag.Flag) {
				if f.Value.Type() == "bool" {
					f.Value = plain{f.Value}
				}
			})
		}
		return usage(cmd)
	}
}
