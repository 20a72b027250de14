package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/cmd/internal/cli/specflags"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

// flagValues lists the possible values of flags by name, for all commands. Package specflags completes its own.
var flagValues = map[string][]string{
	"availability":   {"active", "pause", "drain"},
	"balancer":       {"auto", "ipvs", "nft"},
	"oci-runtime":    {"runc", "crun"},
	"snapshotter":    {"auto", "overlayfs", "native"},
	"docker-socket":  {"auto", "off"},
	"fast-path":      {"auto", "all", "off"},
	"flows":          {"on", "off"},
	"host-firewall":  {"auto", "off"},
	"ipvs-scheduler": {"rr", "wrr", "lc", "sh", "mh"},
	"log-format":     {"text", "json"},
	"log-level":      {"debug", "info", "warn", "error"},
	"role":           {"worker", "manager"},
	"tail":           {"all"},
	"type":           ops.Kinds,
	"format":         {"json"},

	"task-log-budget":   {"auto"},
	"task-log-journald": {"on", "off"},
}

// flagFiles are the flags that take a file, flagDirs those that take a directory. The shell completes both.
var (
	flagFiles = map[string]bool{"config": true, "cidfile": true, "socket": true, "passphrase-file": true,
		"ca-cert": true, "ca-key": true, "token-file": true, "key-file": true, "containerd": true, "audit-log": true,
		"floating-hook": true}
	flagDirs = map[string]bool{"cert-path": true, "data-dir": true, "run-dir": true, "output": true, "workdir": true}
)

// flagBegins lists the first part of values that continue with free text.
var flagBegins = map[string][]string{
	"opt":  {"icc=", "masquerade=", "mtu=", "parent=", "macvlan_mode=", "vni="},
	"host": {"unix://"},
}

// completeFlags adds completion to the flags of a command that have none yet. Flags without known values get an empty
// one, because the shell would offer file names otherwise.
func (a *app) completeFlags(cmd *cobra.Command) {
	complete := func(f *pflag.Flag) {
		if _, said := cmd.GetFlagCompletionFunc(f.Name); said || f.Value.Type() == "bool" || f.Name == "help" {
			return
		}
		switch {
		case flagFiles[f.Name]:
			a.mustCompleteFlag(cmd, f.Name, completeCommand)
		case flagDirs[f.Name]:
			a.mustCompleteFlag(cmd, f.Name, cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs))
		case f.Name == "signal":
			a.mustCompleteFlag(cmd, f.Name, completeSignals)
		case f.Name == "default-cap-add", f.Name == "default-cap-drop":
			a.mustCompleteFlag(cmd, f.Name, specflags.CompleteCapabilities())
		case f.Name == "default-ulimit":
			a.mustCompleteFlag(cmd, f.Name, specflags.CompleteUlimits())
		case flagBegins[f.Name] != nil:
			a.mustCompleteFlag(cmd, f.Name, completeKeys(flagBegins[f.Name]...))
		case flagValues[f.Name] != nil:
			a.mustCompleteFlag(cmd, f.Name, completeValues(flagValues[f.Name]...))
		default:
			a.mustCompleteFlag(cmd, f.Name, cobra.NoFileCompletions)
		}
	}
	cmd.LocalNonPersistentFlags().VisitAll(complete)
	cmd.PersistentFlags().VisitAll(complete)
}

// completeServiceNetwork completes the networks that a service can join.
func (a *app) completeServiceNetwork(c *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	if name, ok := strings.CutPrefix(prefix, model.SidecarPrefix); ok {
		names, directive := a.complete(0, serviceNames)(c, nil, name)
		return ordered.Map(names, func(n string) string { return model.SidecarPrefix + n }), directive
	}
	return a.networkRefs(nil, prefix, func(n network) bool { return !n.Local && !n.Spec.Ingress }), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

// lookups returns the completions that package specflags cannot make by itself.
func (a *app) lookups() specflags.Lookups {
	return specflags.Lookups{
		Images: completeListed(a.listImages, ops.ImageName), Services: a.complete(0, serviceNames),
		ServiceNetworks: a.completeServiceNetwork, SandboxNetworks: a.completeRunNetwork,
		Signals: completeSignals, Allowed: a.completeAllowed, Destinations: a.completeDestinations,
		Secrets: a.completeSecrets(model.KindSecret), Configs: a.completeSecrets(model.KindConfig),
	}
}
