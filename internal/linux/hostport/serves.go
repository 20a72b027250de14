package hostport

import (
	"slices"
	"strconv"

	"github.com/swarmnet/swarmnet/model"
)

// ServesAny reports whether other hosts can connect to one of these TCP ports in the network namespace of a process.
// Loopback does not count, because entrypoints start a database there to prepare it.
func ServesAny(pid int, ports []uint16) bool {
	for _, s := range sockets(strconv.Itoa(pid), model.TCP) {
		if slices.Contains(ports, s.port) && !s.addr.IsLoopback() {
			return true
		}
	}
	return false
}
