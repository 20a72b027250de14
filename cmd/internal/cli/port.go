package cli

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/internal/spec/portranges"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

func (a *app) portCmd() *cobra.Command {
	return &cobra.Command{Use: "port NAME [PORT[/PROTO]]", Short: "List the published ports of a container",
		Long: `Show the host addresses at which a container on this node publishes its ports, or one of them.

Like docker port. Ports of a service in ingress mode are not shown here, but by "swarmnet service
ls".`,
		Args: between("NAME", "PORT[/PROTO]"), ValidArgsFunction: a.completeSandboxes(1, running),
		RunE: func(cmd *cobra.Command, args []string) error {
			var (
				target uint16
				proto  model.Protocol
				err    error
			)
			if len(args) == 2 {
				if target, proto, err = parse.TargetPort(args[1]); err != nil {
					return usagef("%q: %w: expected PORT[/PROTO]", args[1], err)
				}
			}
			s, _, err := a.ops().Sandbox(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if len(args) == 1 {
				for _, line := range portLines(s.Sandbox) {
					fmt.Fprintln(a.stdout, line)
				}
				return nil
			}
			found := false
			for _, p := range ops.BoundPorts(s.Sandbox) {
				if p.Target == target && p.Protocol == proto {
					found = true
					fmt.Fprintln(a.stdout, netip.AddrPortFrom(p.HostIP, p.Published))
				}
			}
			if !found {
				return fmt.Errorf("%s publishes no port %d/%s: `swarmnet port %s` lists its ports", s.Spec.Name, target, proto, args[0])
			}
			return nil
		}}
}

// between checks for one argument and an optional second one.
func between(first, second string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < 1 || len(args) > 2 {
			return usagef("`%s` takes %s and optionally %s: %d given; see `%s --help`", cmd.CommandPath(), first, second, len(args), cmd.CommandPath())
		}
		return nil
	}
}

// portLines returns the lines of `port NAME`, such as "80/tcp -> 0.0.0.0:8080".
func portLines(s model.Sandbox) []string {
	var out []string
	for _, p := range ops.BoundPorts(s) {
		out = append(out, fmt.Sprintf("%d/%s -> %s", p.Target, p.Protocol, netip.AddrPortFrom(p.HostIP, p.Published)))
	}
	ordered.SortBy(out, ordered.NaturalKey)
	return slices.Compact(out)
}

// publishedText returns the ports as ps shows them, such as 0.0.0.0:8080->80/tcp. Adjacent ports are joined to
// ranges.
func publishedText(s model.Sandbox) []string {
	ports := ops.BoundPorts(s)
	slices.SortStableFunc(ports, func(a, b model.PortSpec) int {
		if c := strings.Compare(a.Protocol.String(), b.Protocol.String()); c != 0 {
			return c
		}
		return int(a.Target) - int(b.Target)
	})
	var out []string
	for _, r := range portranges.Fold(ports) {
		published := net.JoinHostPort(r.First.HostIP.String(), r.Published())
		out = append(out, fmt.Sprintf("%s->%s/%s", published, r.Targets(), r.First.Protocol))
	}
	return out
}
