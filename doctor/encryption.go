package doctor

import (
	"fmt"

	"github.com/swarmnet/swarmnet/model"
)

// Encryption describes the node's part in encrypted networks.
type Encryption struct {
	model.Encryption // zero: the cluster has no encrypted network
	// WireGuard is the node's implementation, as in model.NodeDescription.
	WireGuard string
	// Unable are the names of the other nodes that cannot encrypt.
	Unable []string
}

// encryption reports how the node encrypts. The check nodes probes the tunnel.
func encryption(f Facts) (out []Finding) {
	const check = "encryption"
	e, which := f.Encryption, "encrypted networks"
	if e.All {
		which = "all overlay networks"
	}
	switch {
	case e.Port == 0:
		return nil
	case e.WireGuard == "":
		out = one(check, Wrong, "this node cannot join "+which+": it has neither WireGuard nor access to /dev/net/tun",
			"`modprobe wireguard` or `modprobe tun`, then restart the daemon")
	case e.WireGuard == "kernel":
		out = one(check, OK, fmt.Sprintf("%s use the kernel's WireGuard on UDP port %d", which, e.Port), "")
	default:
		out = one(check, Note, fmt.Sprintf("%s use %s on UDP port %d", which, e.WireGuard, e.Port),
			"for more speed, boot a kernel with WireGuard")
	}
	for _, name := range e.Unable {
		found := "node " + name + " cannot encrypt, so it cannot run or reach tasks on encrypted networks"
		out = append(out, Finding{check, Wrong, found, "upgrade it, or run `swarmnet doctor` there"})
	}
	return out
}
