package agent

import (
	"net/netip"
	"os"

	"github.com/swarmnet/swarmnet/internal/linux/hostport"
	"github.com/swarmnet/swarmnet/model"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// tunnelPortHolder returns the program that keeps the WireGuard tunnel from binding a UDP port of the host, or "". The
// tunnel itself does not count. It may come or go meanwhile, so it is checked before and after the search.
func (a *Agent) tunnelPortHolder(port uint16) string {
	fabric := overlaykernel.New(overlaykernel.Config{NetnsDir: a.cfg.netnsDir()})
	if fabric.TunnelPort() == port { // it is about to be removed, or was just made
		return ""
	}
	holder := UDPHolder(port)
	if fabric.TunnelPort() == port {
		return ""
	}
	return holder
}

// UDPHolder returns the program that has bound a UDP port of the host, or "".
func UDPHolder(port uint16) string {
	switch who, bound := hostport.Find(model.UDP, netip.Addr{}, port); {
	case !bound:
		return ""
	case who.PID == os.Getpid(): // the daemon binds each published port
		return "a container or task that publishes it"
	case who.PID == 0:
		return "a VPN in the kernel, or a program that cannot be seen"
	default:
		return who.String()
	}
}
