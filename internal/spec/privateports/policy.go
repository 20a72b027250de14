package privateports

import (
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// admitsAnyone reports whether clients at any IPv4 address may connect to a service's tasks.
func admitsAnyone(s swarmnet.ServiceSpec) bool {
	return !s.HasPolicy() || slices.Contains(s.AllowFrom, "0.0.0.0/0")
}

// intendedClients returns the sources that a policy needs for the clients of a service's restricted ports.
func intendedClients(s swarmnet.ServiceSpec) (sources []string) {
	for _, p := range s.Ports {
		switch {
		case p.HostIP.IsLoopback() && p.HostIP.Is6():
			sources = append(sources, "::1")
		case p.HostIP.IsLoopback():
			sources = append(sources, "127.0.0.1")
		case p.HostRange().IsSingleIP(): // it says nothing about the clients' addresses
			sources = append(sources, "CLIENT-RANGE")
		default:
			sources = append(sources, p.HostText())
		}
	}
	return unique(sources)
}

// policyWarning returns a warning whose fix is a network policy with some sources, an egress policy that allows
// nothing, or both.
func policyWarning(s swarmnet.ServiceSpec, found string, sources []string, blocksEgress bool) Warning {
	var flags, keys []string
	if blocksEgress {
		flags = append(flags, "--allow-to", swarmnet.NoDestination)
		keys = append(keys, "allow-to: ["+swarmnet.NoDestination+"]")
	}
	for _, source := range sources {
		flags = append(flags, "--allow-from", source)
	}
	if len(sources) > 0 {
		keys = append(keys, `allow-from: ["`+strings.Join(sources, `", "`)+`"]`)
	}
	w := Warning{Found: found, Fix: update(s, flags), FileFix: "add `x-swarmnet: {" + strings.Join(keys, ", ") + "}`"}
	if len(sources) > 0 {
		w.Fix += ", with another --allow-from for each service that connects to it"
		w.FileFix += ", and list each service that connects to it there, too"
	}
	return w
}
