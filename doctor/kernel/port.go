package kernel

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/linux/hostport"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// VXLANPort returns the program or device that keeps overlay networks from the UDP port of VXLAN. Devices can share a
// port if their VNIs differ and their options agree, and they may be in any namespace. So it tries to create one.
func VXLANPort(cfg Config) (doctor.Port, error) {
	p := doctor.Port{Number: cfg.Port, Ours: cfg.ours()}
	if p.Ours {
		return p, nil
	}
	host, err := nl.Open(cfg.HostNS)
	if err != nil {
		return p, err
	}
	defer host.Close()
	var who hostport.Program
	bound := false
	err = host.NS().Do(func() error {
		who, bound = hostport.Find(model.UDP, netip.Addr{}, cfg.Port)
		return nil
	})
	if err != nil || !bound {
		return p, err
	}
	if who.PID != 0 {
		p.Holder = who.String()
		return p, nil
	}
	want := nl.VXLAN{VNI: cmp.Or(cfg.Ingress, model.FirstVNI), Local: cmp.Or(cfg.VTEP, netip.IPv4Unspecified()),
		Port: cfg.Port, Proxy: true}
	switch err := tryVXLAN(host, want); {
	case cfg.ours(): // the daemon has created its device meanwhile
		p.Ours = true
	case errors.Is(err, unix.EEXIST):
		p.Holder = vxlanDevice(host, want)
	case errors.Is(err, unix.EADDRINUSE):
		p.Holder = "an unidentified process, or a VXLAN device with other options"
	default:
		p.Shared = err == nil
		return p, err
	}
	return p, nil
}

// tryVXLAN creates a device in a temporary namespace, with its socket in the host's, and deletes it. The device has no
// destination, so it sends nothing.
func tryVXLAN(host *nl.Conn, want nl.VXLAN) error {
	ns, err := netns.New()
	if err != nil {
		return err
	}
	defer ns.Close()
	c, err := nl.Open(ns.Path())
	if err != nil {
		return err
	}
	defer c.Close()
	const name = "swarmnet-probe"
	if err := host.AddVXLAN(name, 1280, want, ns); err != nil {
		return err
	}
	l, _, err := c.Link(name)
	if err == nil {
		err = c.SetUp(l.Index)
	}
	return errors.Join(err, c.DelLink(name)) // the namespace is deleted too late to free the VNI
}

// vxlanDevice describes the device that has the port and VNI of want.
func vxlanDevice(host *nl.Conn, want nl.VXLAN) string {
	links, _ := host.Links() // only for the name
	for _, l := range links {
		if l.VXLAN != nil && l.VXLAN.Port == want.Port && l.VXLAN.VNI == want.VNI {
			return fmt.Sprintf("the VXLAN device %s with VNI %d", l.Name, want.VNI)
		}
	}
	return fmt.Sprintf("a VXLAN device with VNI %d in another namespace, such as Docker Swarm's", want.VNI)
}

// Holder returns the other program that has bound a port for TCP or UDP in the caller's namespace, or "".
func Holder(at netip.AddrPort) string {
	for _, proto := range []model.Protocol{model.TCP, model.UDP} {
		switch who, bound := hostport.Find(proto, at.Addr(), at.Port()); {
		case !bound || who.PID == os.Getpid():
		case who.PID == 0:
			return "an unidentified process"
		default:
			return who.String()
		}
	}
	return ""
}

// FreePort returns the first port after the given one that no other program has bound.
func FreePort(after uint16) uint16 {
	port := max(after+1, 1024)
	for port < math.MaxUint16 && Holder(netip.AddrPortFrom(netip.Addr{}, port)) != "" {
		port++
	}
	return port
}
