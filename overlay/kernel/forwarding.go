package kernel

import "github.com/swarmnet/swarmnet/internal/linux/nl"

// Docker sets the policy of iptables' chain FORWARD to DROP only if it finds forwarding off. Our daemon starts first. So
// on a host with Docker, it leaves off the settings at which Docker looks, and forwards without them.

const ipForward = "net/ipv4/ip_forward"

// enableIPv4Forwarding enables IPv4 forwarding on the host. The kernel reads only the setting of the interface on which a
// packet arrives; ip_forward just sets all of these.
func enableIPv4Forwarding(host *nl.Conn, leaveToDocker func() bool) error {
	if v, err := host.GetSysctl(ipForward); err != nil || v != "0" {
		return ignoreAbsent(err)
	}
	if !leaveToDocker() {
		return host.Sysctl(ipForward, "1")
	}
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
	return ignoreAbsent(host.Sysctls(settings)) // a link may have gone
}

// enableIPv6Forwarding enables IPv6 forwarding on the host. With accept_ra 1, a forwarding host ignores router
// advertisements, from which it may have its default route. With accept_ra 2 it still accepts them. Links that are
// created later inherit the default.
func enableIPv6Forwarding(host *nl.Conn, leaveToDocker func() bool) error {
	const forwarding = "net/ipv6/conf/all/forwarding"
	if v, err := host.GetSysctl(forwarding); err != nil || v != "0" {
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
	if err := host.Sysctl(forwarding, "1"); err != nil || !leaveToDocker() {
		return err
	}
	// For IPv6, the kernel reads only "all". Docker also looks at the default, which the kernel has just turned on.
	return host.Sysctl("net/ipv6/conf/default/forwarding", "0")
}

// keepAcceptingRAs lets a link that accepts router advertisements do so on a forwarding host, too.
func keepAcceptingRAs(host *nl.Conn, link string) error {
	key := "net/ipv6/conf/" + link + "/accept_ra"
	if v, err := host.GetSysctl(key); err != nil || v != "1" {
		return nil // after an error, the link has gone or has no IPv6
	}
	return host.Sysctl(key, "2")
}
