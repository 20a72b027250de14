package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet"
)

// flagValues lists the possible values of flags by name, for all commands.
var flagValues = map[string][]string{
	"availability":      {"active", "pause", "drain"},
	"balancer":          {"auto", "ipvs", "nft"},
	"docker-socket":     {"auto", "off"},
	"host-firewall":     {"auto", "off"},
	"endpoint-mode":     {"vip", "dnsrr"},
	"ipvs-scheduler":    {"rr", "wrr", "lc", "sh", "mh"},
	"log-format":        {"text", "json"},
	"log-level":         {"debug", "info", "warn", "error"},
	"mode":              {"replicated", "global", "external"},
	"restart":           {"no", "on-failure", "always", "unless-stopped"},
	"security-opt":      {"no-new-privileges", "no-new-privileges=false"},
	"pull":              {"missing", "always", "never"},
	"role":              {"worker", "manager"},
	"tail":              {"all"},
	"type":              objectKinds,
	"order":             {"stop-first", "start-first"},
	"failure-action":    {"pause", "continue", "rollback"},
	"restart-condition": {"any", "on-failure", "none"},
	"format":            {"json"},
}

// flagFiles are the flags that take a file, flagDirs those that take a directory. The shell completes both.
var (
	flagFiles = map[string]bool{"config": true, "env-file": true, "label-file": true, "cidfile": true, "socket": true, "passphrase-file": true,
		"ca-cert": true, "ca-key": true, "token-file": true, "key-file": true}
	flagDirs = map[string]bool{"cert-path": true, "data-dir": true, "run-dir": true, "output": true, "workdir": true}
)

// flagBegins lists the first part of values that continue with free text.
var flagBegins = map[string][]string{
	"constraint":     {"node.id==", "node.hostname==", "node.role==", "node.labels."},
	"constraint-add": {"node.id==", "node.hostname==", "node.role==", "node.labels."},
	"publish":        {"published=", "target="},
	"publish-add":    {"published=", "target="},
	"opt":            {"icc=", "masquerade=", "mtu=", "parent=", "macvlan_mode=", "vni="},
	"host":           {"unix://"},
}

// completeFlags adds completion to the flags of a command that have none yet. Flags without known values get an empty
// one, because the shell would offer file names otherwise.
func (a *app) completeFlags(cmd *cobra.Command) {
	complete := func(f *pflag.Flag) {
		if _, said := cmd.GetFlagCompletionFunc(f.Name); said || f.Value.Type() == "bool" || f.Name == "help" {
			return
		}
		name := strings.TrimPrefix(strings.TrimPrefix(f.Name, "update-"), "rollback-")
		switch {
		case f.Name == "image":
			a.mustCompleteFlag(cmd, f.Name, completeListed(a.listImages, imageName))
		case flagFiles[f.Name], f.Name == "containerd", f.Name == "volume", f.Name == "audit-log":
			a.mustCompleteFlag(cmd, f.Name, completeCommand)
		case flagDirs[f.Name]:
			a.mustCompleteFlag(cmd, f.Name, cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs))
		case f.Name == "stop-signal" || f.Name == "signal":
			a.mustCompleteFlag(cmd, f.Name, completeSignals)
		case confineCompletion(f.Name) != nil:
			a.mustCompleteFlag(cmd, f.Name, confineCompletion(f.Name))
		case flagBegins[f.Name] != nil:
			a.mustCompleteFlag(cmd, f.Name, completeKeys(flagBegins[f.Name]...))
		case flagValues[name] != nil:
			a.mustCompleteFlag(cmd, f.Name, completeValues(flagValues[name]...))
		case f.Name == "allow-from" || f.Name == "allow-from-add":
			a.mustCompleteFlag(cmd, f.Name, a.complete(0, serviceNames))
		case f.Name == "allow-from-rm":
			a.mustCompleteFlag(cmd, f.Name, a.completeAllowed)
		case f.Name == "network" || f.Name == "network-add" || f.Name == "network-rm":
			a.mustCompleteFlag(cmd, f.Name, a.completeServiceNetwork)
		default:
			a.mustCompleteFlag(cmd, f.Name, cobra.NoFileCompletions)
		}
	}
	cmd.LocalNonPersistentFlags().VisitAll(complete)
	cmd.PersistentFlags().VisitAll(complete)
}

// completeServiceNetwork completes the networks that a service can join.
func (a *app) completeServiceNetwork(_ *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return a.networkRefs(nil, prefix, func(n network) bool { return !n.local && !n.Spec.Ingress }), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

// confineCompletion returns the completion of a flag of confineFlags or workloadDefaults, or nil.
func confineCompletion(flag string) cobra.CompletionFunc {
	switch strings.TrimSuffix(strings.TrimPrefix(flag, "default-"), "-add") {
	case "cap", "cap-drop":
		names := []string{swarmnet.AllCapabilities}
		for _, name := range swarmnet.CapabilityNames() {
			names = append(names, strings.TrimPrefix(name, "CAP_"))
		}
		return completeValues(names...)
	case "ulimit":
		names := swarmnet.UlimitNames()
		for i := range names {
			names[i] += "="
		}
		return completeKeys(names...)
	case "ulimit-rm":
		return completeValues(swarmnet.UlimitNames()...)
	case "sysctl":
		return completeKeys("net.core.", "net.ipv4.", "net.ipv6.", "kernel.", "fs.mqueue.")
	case "mount":
		return completeKeys("type=bind,source=", "type=volume,source=", "type=tmpfs,target=")
	case "tmpfs", "mount-rm":
		return cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
	case "placement-pref", "placement-pref-rm":
		return completeKeys("spread=node.labels.")
	}
	return nil
}
