package daemon

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	floatingkernel "github.com/swarmnet/swarmnet/ingress/floating/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/hostlinks"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// hostAddr is an address of the host that other hosts could reach, with its interface.
type hostAddr struct {
	addr netip.Addr
	link string
}

func (a hostAddr) String() string { return a.addr.String() + " (" + a.link + ")" }

type hostAddrs []hostAddr

// readHostAddrs returns the global unicast addresses of the interfaces that are up, without floating ones.
func readHostAddrs() (hostAddrs, error) {
	links, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("cannot list the host's interfaces: %w", err)
	}
	view, _ := floatingkernel.Host{}.Read() // a process that may not read the floating IPs holds none
	var out hostAddrs
	for _, l := range links {
		addrs, err := l.Addrs()
		if err != nil || l.Flags&net.FlagUp == 0 {
			continue // after an error, the interface has just gone
		}
		for _, a := range addrs {
			p, err := netip.ParsePrefix(a.String())
			if err == nil && p.Addr().IsGlobalUnicast() && !view.Floats(p.Addr()) {
				out = append(out, hostAddr{p.Addr(), l.Name})
			}
		}
	}
	return out, nil
}

func (h hostAddrs) where(keep func(hostAddr) bool) hostAddrs {
	return slices.DeleteFunc(slices.Clone(h), func(a hostAddr) bool { return !keep(a) })
}

// find returns an address with its interface, if the host has it.
func (h hostAddrs) find(addr netip.Addr) (hostAddr, bool) {
	i := slices.IndexFunc(h, func(a hostAddr) bool { return a.addr == addr })
	if i < 0 {
		return hostAddr{}, false
	}
	return h[i], true
}

// onlyAddr returns the only IPv4 address, or else the only address. If there is no such address, it returns an error.
// owner names the host or the interface in that error.
func (h hostAddrs) onlyAddr(owner string) (netip.Addr, error) {
	v4 := h.where(func(a hostAddr) bool { return a.addr.Is4() })
	switch {
	case len(v4) == 1:
		return v4[0].addr, nil
	case len(h) == 1:
		return h[0].addr, nil
	case len(h) == 0:
		return netip.Addr{}, errors.New(owner + " has no address that other nodes could reach: give one")
	}
	var all []string
	for _, a := range h {
		all = append(all, a.String())
	}
	return netip.Addr{}, fmt.Errorf("%s has several addresses, %s: choose one", owner, strings.Join(all, ", "))
}

// withoutInternalLinks leaves out the addresses of loopback and of the host's containers.
func (h hostAddrs) withoutInternalLinks() hostAddrs {
	return h.where(func(a hostAddr) bool {
		return a.link != "lo" && !strings.HasPrefix(a.link, "swarmnet") && !strings.HasPrefix(a.link, "docker")
	})
}

// isHostIPv6Only reports whether the host has IPv6 and no IPv4. If it has a default route, only that interface counts,
// because bridges for guests have IPv4 on any host.
func isHostIPv6Only() bool {
	all, _ := readHostAddrs() // without any, the answer is no
	all = all.withoutInternalLinks()
	source, _ := overlaykernel.ChooseVTEP(ownNetns, netip.Addr{}) // the source address of the default route
	if held, ok := all.find(source); ok {
		all = all.where(func(a hostAddr) bool { return a.link == held.link })
	} else {
		all = all.withoutLinks(hostlinks.ReadRoles().GuestBridges)
	}
	return len(all) > 0 && !slices.ContainsFunc(all, func(a hostAddr) bool { return a.addr.Is4() })
}

// replaceLinkName replaces the name in INTERFACE[:PORT] by the interface's address. It returns any other text as it is.
func replaceLinkName(s string) (string, error) {
	if _, _, err := splitHostPort(s, noDefaultPort); err == nil {
		return s, nil
	}
	name, port, hasPort := strings.Cut(s, ":")
	if _, err := net.InterfaceByName(name); err != nil {
		return s, nil
	}
	all, err := readHostAddrs()
	if err != nil {
		return "", err
	}
	addr, err := all.where(func(a hostAddr) bool { return a.link == name }).onlyAddr("interface " + name)
	if hasPort {
		return net.JoinHostPort(addr.String(), port), err
	}
	return addr.String(), err
}
