package trace

import (
	"cmp"
	"net"
	"strconv"
	"strings"
)

// isExternalName follows a name that only the upstream DNS servers know. KindOfTarget reads it in the steps of other
// releases, too, so it must not change.
const isExternalName = " is an external name"

// DryRunTarget returns a target that is traced like s, but gets no packet, because only TCP is probed. s must be valid.
func DryRunTarget(s string) string {
	rest, _, _, _ := cutProtocol(s)
	host, port, _ := parseTarget(rest)
	return net.JoinHostPort(host, strconv.Itoa(int(cmp.Or(port, unusedPort)))) + "/udp"
}

// TargetKind is what a trace has found out about its target.
type TargetKind int

const (
	// Unresolved means that the trace has failed before it had an address.
	Unresolved TargetKind = iota
	// InCluster is the name of a service, task or container, or an address at which a node publishes ports.
	InCluster
	// Other is an external name, or any other address.
	Other
)

// KindOfTarget returns the kind of the target of a trace with these steps.
func KindOfTarget(steps []Step) TargetKind {
	kind := Unresolved
	for _, s := range steps {
		switch {
		case s.Step == "from", s.Step == "tables":
		case s.Step == "name" && s.Verdict == Failed:
			return Unresolved
		case s.Step == "name" && strings.Contains(s.Found, isExternalName):
			return Other
		case s.Step == "name", s.Step == "port":
			return InCluster
		default:
			kind = Other
		}
	}
	return kind
}
