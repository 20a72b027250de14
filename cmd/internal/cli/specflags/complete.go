package specflags

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/model"
)

// Lookups are the completions that the caller provides. Most of them ask a daemon.
type Lookups struct {
	Images, Services, Signals        cobra.CompletionFunc
	ServiceNetworks, SandboxNetworks cobra.CompletionFunc
	Secrets, Configs                 cobra.CompletionFunc
	Allowed                          cobra.CompletionFunc // the sources in a service's policy
	Destinations                     cobra.CompletionFunc // those in a service's egress policy
}

var (
	files = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	dirs  = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
)

// oneOf completes whole values.
func oneOf(values ...string) cobra.CompletionFunc {
	return cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)
}

// begins completes the first part of values, without a space after it.
func begins(parts ...string) cobra.CompletionFunc {
	return cobra.FixedCompletions(parts, cobra.ShellCompDirectiveNoFileComp|cobra.ShellCompDirectiveNoSpace)
}

// CompleteCapabilities returns the completion of a capability's name.
func CompleteCapabilities() cobra.CompletionFunc {
	names := []string{model.AllCapabilities}
	for _, name := range model.CapabilityNames() {
		names = append(names, strings.TrimPrefix(name, "CAP_"))
	}
	return oneOf(names...)
}

// CompleteUlimits returns the completion of NAME= for a ulimit.
func CompleteUlimits() cobra.CompletionFunc {
	names := model.UlimitNames()
	for i := range names {
		names[i] += "="
	}
	return begins(names...)
}
