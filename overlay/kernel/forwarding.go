package kernel

import (
	"errors"
	"path"
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay"
)

// The daemon needs forwarding only from and to its own link, but the kernel forwards between all interfaces or none.
// So it leaves off the two settings with which administrators and other programs make a host a router, and forwards
// without them. While they are off, withoutRouting drops all other forwarded packets. Docker sets the policy of FORWARD
// to DROP only if it finds them off, so that works, too.

const (
	ipForward = "net/ipv4/ip_forward"
	// For IPv6, the kernel reads only allForwarding6. Whoever sets that also sets defaultForwarding6, even if the first
	// was on already. So the default is the counterpart of ipForward.
	allForwarding6     = "net/ipv6/conf/all/forwarding"
	defaultForwarding6 = "net/ipv6/conf/default/forwarding"
)

// families is a set of address families.
type families struct{ ipv4, ipv6 bool }

func sysctlIs(host *nl.Conn, key, value string) bool {
	v, _ := host.GetSysctl(key) // a kernel may lack IPv6
	return v == value
}

// readRouted returns the families for which somebody has made the host a router.
func readRouted(host *nl.Conn) families {
	return families{ipv4: sysctlIs(host, ipForward, "1"), ipv6: sysctlIs(host, defaultForwarding6, "1")}
}

// closedFamilies returns the families that the host must forward only for the fabric.
func (f *Fabric) closedFamilies(c *conns, d overlay.Desired) families {
	routed := readRouted(c.host)
	if f.lastRouted != nil && *f.lastRouted != routed {
		c.plan.ExpectChanges() // it is the administrator's choice, and no drift
	}
	if !c.plan.IsDry() {
		f.lastRouted = &routed
	}
	forwardsIPv6 := wantsIPv6(d) || sysctlIs(c.host, allForwarding6, "1") // it stays on after the last such network
	return families{ipv4: !routed.ipv4, ipv6: !routed.ipv6 && forwardsIPv6}
}

// enableForwarding enables forwarding on the host. Its table must have the rules of withoutRouting for closed.
func enableForwarding(host *nl.Conn, d overlay.Desired, closed families) (err error) {
	if closed.ipv4 {
		err = enableIPv4Forwarding(host)
	}
	if err == nil && wantsIPv6(d) {
		err = enableIPv6Forwarding(host, closed.ipv6)
	}
	return err
}

// enableIPv4Forwarding enables IPv4 forwarding for each interface. The kernel reads only the setting of the interface on
// which a packet arrives; ip_forward just sets all of these.
func enableIPv4Forwarding(host *nl.Conn) error {
	// The default comes first, for the links that appear meanwhile.
	if err := host.Sysctl(nl.DefaultForwarding, "1"); err != nil {
		return err
	}
	links, err := host.Links()
	if err != nil {
		return err
	}
	var settings [][2]string
	for _, l := range links {
		settings = append(settings, [2]string{"net/ipv4/conf/" + l.Name + "/forwarding", "1"})
	}
	return host.Sysctls(settings)
}

// enableIPv6Forwarding enables IPv6 forwarding on the host. With accept_ra 1, a forwarding host ignores router
// advertisements, from which it may have its default route. With accept_ra 2 it still accepts them. Links that are
// created later inherit the default.
func enableIPv6Forwarding(host *nl.Conn, isClosed bool) error {
	if v, err := host.GetSysctl(allForwarding6); err != nil || v != "0" {
		return ignoreAbsent(err)
	}
	if err := keepAcceptingRAs(host, "default"); err != nil {
		return err
	}
	links, err := host.Links()
	if err != nil {
		return err
	}
	for _, l := range links {
		if l.Name == HostLink {
			continue
		}
		if err := keepAcceptingRAs(host, l.Name); err != nil {
			return err
		}
	}
	if err := host.Sysctl(allForwarding6, "1"); err != nil || !isClosed {
		return err
	}
	return host.Sysctl(defaultForwarding6, "0") // the kernel has just turned it on
}

// keepAcceptingRAs lets a link that accepts router advertisements do so on a forwarding host, too.
func keepAcceptingRAs(host *nl.Conn, link string) error {
	key := "net/ipv6/conf/" + link + "/accept_ra"
	if v, err := host.GetSysctl(key); err != nil || v != "1" {
		return nil // after an error, the link has gone or has no IPv6
	}
	return ignoreAbsent(host.Sysctl(key, "2"))
}

// disableForwarding undoes enableForwarding, except for a family that the host routes on purpose by now. record has
// the former values. If it is lost, forwarding is turned off for all interfaces, so that no router is left behind.
func disableForwarding(host *nl.Conn, record string) error {
	changes, _ := nl.RecordedSysctls(record) // a damaged record counts as lost
	_, hasLink, err := host.Link(HostLink)
	if err != nil || !hasLink && len(changes) == 0 {
		return err
	}
	isRecorded := func(key string) bool {
		return slices.ContainsFunc(changes, func(s nl.SysctlChange) bool { return s.Key == key })
	}
	routed := readRouted(host)
	// An older daemon may have made the host a router. `daemon reset` judges whether others rely on that.
	isRouterByUs6 := routed.ipv6 && !isRecorded(defaultForwarding6)
	var undo, rest []nl.SysctlChange
	for _, s := range changes {
		isOfIPv6 := s.Key == allForwarding6 || s.Key == defaultForwarding6 || path.Base(s.Key) == "accept_ra"
		switch {
		case s.Key == nl.DefaultForwarding && routed.ipv4: // the settings of the links are the router's now
		case s.Key == nl.DefaultForwarding:
			s.Set, _ = host.GetSysctl(s.Key) // the links are undone even if somebody has turned the default off
			undo = append(undo, s)
		case !isOfIPv6 || isRouterByUs6:
			rest = append(rest, s)
		case !routed.ipv6 && s.Key != defaultForwarding6: // undoing allForwarding6 covers the default
			undo = append(undo, s)
		}
	}
	if hasLink && !routed.ipv4 && !isRecorded(nl.DefaultForwarding) {
		undo = append(undo, nl.SysctlChange{Key: nl.DefaultForwarding, Was: "0", Set: "1"})
	}
	if hasLink && !routed.ipv6 && !isRecorded(allForwarding6) {
		undo = append(undo, nl.SysctlChange{Key: allForwarding6, Was: "0", Set: "1"})
	}
	for _, s := range slices.Backward(undo) { // accept_ra stays until forwarding is off
		_, undoErr := host.UndoSysctl(s)
		err = errors.Join(err, undoErr)
	}
	if err != nil || len(rest) == len(changes) {
		return err
	}
	return nl.WriteSysctlRecord(record, rest)
}
