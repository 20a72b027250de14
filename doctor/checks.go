package doctor

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

func one(check string, v Verdict, found, cure string) []Finding {
	return []Finding{{Check: check, Verdict: v, Found: found, Cure: cure}}
}

func daemon(f Facts) []Finding {
	if f.Daemon == "" {
		return one("daemon", OK, "the daemon is running", "")
	}
	cure := "start it: `systemctl start swarmnet`, or `swarmnet daemon`"
	switch {
	case f.DaemonDenied:
		return one("daemon", Wrong, f.Daemon, "run `sudo swarmnet doctor`")
	case f.NoUnit:
		cure = "start it as root: `swarmnet daemon`"
	}
	if !f.Fresh {
		cure += "; meanwhile, workloads keep running, but nothing can be changed"
	}
	return one("daemon", Wrong, f.Daemon, cure)
}

func removed(f Facts) []Finding {
	if f.Removed == "" {
		return nil
	}
	return one("cluster", Wrong, f.Removed,
		"join again with `swarmnet cluster join`; or clear this message with `swarmnet cluster leave`")
}

func manager(f Facts) []Finding {
	if f.ManagerErr == "" {
		return nil
	}
	return one("manager", Wrong, f.ManagerErr, f.ManagerCure)
}

func features(f Facts) []Finding {
	var out []Finding
	var there []string
	for _, x := range f.Features {
		if x.Err == "" {
			there = append(there, x.Name)
			continue
		}
		if x.Restriction != "" {
			out = append(out, Finding{"kernel", Note, x.Name + " does not work: " + x.Err + ": " + x.Restriction, x.Cure})
			continue
		}
		out = append(out, Finding{"kernel", Wrong, x.Name + " does not work: " + x.Err, x.Cure})
	}
	if len(there) > 0 {
		out = append(one("kernel", OK, "has "+strings.Join(there, ", "), ""), out...)
	}
	return out
}

func balancer(f Facts) []Finding {
	if f.Balancer == "" {
		return nil
	}
	what, rest := "published ports and virtual IPs", ""
	if f.VIPBalancer != "" && f.VIPBalancer != f.Balancer {
		what, rest = "published ports", "; virtual IPs by "+f.VIPBalancer
	}
	found := fmt.Sprintf("%s are balanced by %s: %s", what, f.Balancer, f.BalancerWhy)
	if f.Daemon != "" {
		found = fmt.Sprintf("a daemon would balance by %s: %s", f.Balancer, f.BalancerWhy)
	}
	return one("balancer", OK, found+rest, "")
}

func (f Facts) isForwardingOff() bool { return f.Forward == "0" && !f.ForwardsByLink }

func forwarding(f Facts) []Finding {
	var out []Finding
	if f.Fresh && f.Forward != "" {
		found := "net.ipv4.ip_forward is " + f.Forward + "; the daemon turns forwarding on when a network needs it"
		return one("forwarding", OK, found, "")
	}
	// Setting the sysctls by hand would make the host a router.
	const cure = "a running daemon turns it on again: stop the program that turns it off, or see the daemon's log"
	if f.isForwardingOff() {
		out = one("forwarding", Wrong, "IP forwarding is off (net.ipv4.conf.*.forwarding is 0): "+
			"containers cannot reach other hosts, and published ports do not answer", cure)
	}
	if f.NeedsIPv6 && f.Forward6 == "" && f.Forward != "" {
		out = append(out, Finding{"forwarding", Note, "IPv6 is disabled in this kernel: " +
			"containers on IPv6 networks cannot run here, and ports are published only on IPv4",
			"boot without `ipv6.disable=1`, or with a kernel that has CONFIG_IPV6"})
	}
	if f.FabricHasIPv6 && f.Forward6 == "0" {
		out = append(out, Finding{"forwarding", Wrong,
			"IPv6 forwarding is off (net.ipv6.conf.all.forwarding is 0), but a network uses IPv6", cure})
	}
	if out == nil && f.Forward != "" {
		found := "the host also routes for other machines: net.ipv4.ip_forward is " + f.Forward
		if f.Forward == "0" {
			found = "the host forwards IPv4 only for containers: net.ipv4.ip_forward is 0"
		}
		if f.NeedsIPv6 {
			found += ", net.ipv6.conf.all.forwarding is " + f.Forward6
		}
		out = one("forwarding", OK, found, "")
	}
	return out
}

// leastIdle is the minimum time for which a NAT must keep an idle TCP connection (RFC 5382 section 5, REQ-5).
const leastIdle = 2*time.Hour + 4*time.Minute

func idleConnections(f Facts) []Finding {
	if f.IdleTCP == 0 || f.IdleTCP >= leastIdle {
		return nil
	}
	return one("idle", Note, fmt.Sprintf("the conntrack timeout for established TCP connections is only %s: "+
		"connections to published ports break if they are idle for longer", f.IdleTCP),
		"`sysctl -w net.netfilter.nf_conntrack_tcp_timeout_established=432000`, "+
			"and remove any setting in /etc/sysctl.d that lowers it")
}

func vxlanPort(f Facts) []Finding {
	p := f.VXLAN
	switch {
	case p.Number == 0:
		return nil
	case p.Holder != "":
		return one("vxlan-port", f.wrongOnceUsed(),
			fmt.Sprintf("UDP port %d is taken by %s: overlay networks cannot use it", p.Number, p.Holder),
			"stop that program, or create the cluster with `swarmnet cluster init --data-path-port PORT`")
	case p.Shared:
		return one("vxlan-port", OK, fmt.Sprintf("UDP port %d can be shared with other VXLAN devices", p.Number), "")
	case p.Ours:
		return one("vxlan-port", OK, fmt.Sprintf("UDP port %d is in use by swarmnet", p.Number), "")
	}
	return one("vxlan-port", OK, fmt.Sprintf("UDP port %d is free", p.Number), "")
}

func publishedPorts(f Facts) []Finding {
	var out []Finding
	for _, why := range f.Degraded {
		out = append(out, one("published-port", Wrong, why+": it is not published here",
			"stop that program, and swarmnet publishes the port within seconds; or publish a different port")...)
	}
	return out
}

// queries reports sandboxes with more DNS queries at the same time than the resolver forwards.
func queries(f Facts) []Finding {
	var out []Finding
	for _, name := range slices.Sorted(maps.Keys(f.Refused)) {
		out = append(out, one("resolver", Note, fmt.Sprintf("%d DNS queries of %s were refused since its start, "+
			"because it had too many queries pending at once", f.Refused[name], name),
			"check which names it looks up, and whether the upstream DNS servers respond")...)
	}
	return out
}

// underlay accepts every MTU, because networks follow it. The check pathMTU finds packets that are lost.
func underlay(f Facts) []Finding {
	d := f.Underlay
	found := fmt.Sprintf("%s has %s and an MTU of %d", d.Name, d.Addr, d.MTU)
	switch need := leastIPv6 + model.VXLANOverhead(d.Addr); {
	case d.Err != "":
		return one("underlay", Wrong, d.Err,
			"assign that address to an interface, or restart the daemon with the new one in its place: "+
				"in --advertise-addr, and in --data-path-addr if that is set")
	case d.MTU == 0:
		return nil
	case f.NeedsIPv6 && d.MTU < need:
		return one("underlay", Note, found+": large packets on IPv6 networks are fragmented, which is slow",
			fmt.Sprintf("`ip link set %s mtu %d` on every host, if the switches between them support that MTU",
				d.Name, need))
	}
	return one("underlay", OK, found, "")
}

// bridgeNetfilter checks the settings in the fabric's namespace, which has our bridges. Since Linux 5.3, each namespace
// has its own settings. Those of the host are no concern of ours, and Docker and Kubernetes need them.
func bridgeNetfilter(f Facts) []Finding {
	switch {
	case len(f.FabricNF) > 0:
		return one("br_netfilter", Wrong, "br_netfilter is on in the fabric ("+strings.Join(f.FabricNF, ", ")+"): "+
			"packets between containers are filtered a second time and may be dropped or rewritten",
			"start the daemon, which turns it off there: `systemctl start swarmnet`")
	case len(f.BridgeNF) > 0:
		return one("br_netfilter", OK,
			"br_netfilter is on in the host, but swarmnet's bridges are in a namespace where it is off", "")
	}
	return one("br_netfilter", OK, "bridged packets do not pass the host's firewall", "")
}

// maxClockSkew is the maximum difference between two clocks.
const maxClockSkew = time.Minute

func clock(f Facts) []Finding {
	c := f.Cert
	switch {
	case c != nil && c.Err == "" && f.Now.Add(maxClockSkew).Before(c.NotBefore):
		return one("clock", Wrong, fmt.Sprintf("the clock is behind: it shows %s, "+
			"but this node's certificate was issued at %s", stamp(f.Now), stamp(c.NotBefore)),
			"set the clock: run an NTP client such as chrony")
	case !f.Clock.Known:
		return nil
	case !f.Clock.Synchronised:
		return one("clock", Note, "the clock is not synchronised by NTP",
			"run an NTP client such as chrony, because a wrong clock makes valid certificates fail")
	}
	return one("clock", OK, "the clock is synchronised", "")
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func certificate(f Facts) []Finding {
	c := f.Cert
	switch {
	case c == nil:
		return nil
	case c.Err != "":
		return one("certificate", Wrong, c.Err,
			"restore the node's certificate, or run `swarmnet cluster leave --force` and join again")
	case f.Now.After(c.NotAfter):
		return one("certificate", Wrong, fmt.Sprintf("the node certificate expired at %s: "+
			"the managers reject all requests except for its renewal", stamp(c.NotAfter)),
			"the daemon renews it automatically: check that the daemon is running, "+
				"that it reaches a manager with a quorum, and that the clock is right")
	}
	left := c.NotAfter.Sub(f.Now)
	found := fmt.Sprintf("the node certificate is valid until %s", stamp(c.NotAfter))
	// The certificate is renewed after half its lifetime. So less than a quarter is left only if renewals have failed
	// for a long time.
	if left < c.NotAfter.Sub(c.NotBefore)/4 {
		return one("certificate", Wrong, found+", but its renewal is overdue",
			"check that the daemon is running, and that it reaches a manager with a quorum")
	}
	return one("certificate", OK, found, "")
}

// pathMTU reports paths on which large packets to another node are lost without an ICMP message. The other node reports
// the other direction itself.
func pathMTU(f Facts) []Finding {
	var out []Finding
	tried, least := 0, 0
	for _, p := range f.Nodes {
		if p.Arrives == 0 {
			continue
		}
		tried++
		if least == 0 || p.Arrives < least {
			least = p.Arrives
		}
		name := fmt.Sprintf("%s (%s)", p.Name, host(p.Addr))
		switch {
		case p.Arrives < p.Route:
			out = append(out, f.Narrow(p))
		case p.ReportedMTU > 0 && p.ReportedMTU < p.Arrives:
			found := fmt.Sprintf("MTU mismatch: %s reports an MTU of %d, but this node can send %d bytes to it; "+
				"overlay networks use the lower one",
				name, p.ReportedMTU, p.Arrives)
			out = append(out, Finding{"path-mtu", Note, found + quicRisk(p, p.ReportedMTU), "run `swarmnet doctor` there"})
		}
	}
	if tried > 0 && out == nil {
		return one("path-mtu", OK, fmt.Sprintf("packets of up to %d bytes get through to %d of %d nodes", least, tried, len(f.Nodes)), "")
	}
	return out
}

// Narrow returns the finding for a path on which large packets are lost.
func (f Facts) Narrow(p Path) Finding {
	found := fmt.Sprintf("MTU black hole on the path to %s (%s): the route's MTU is %d, "+
		"but packets above %d bytes are dropped without an ICMP error; overlay networks lower their MTU to fit",
		p.Name, host(p.Addr), p.Route, p.Arrives)
	return Finding{"path-mtu", Wrong, found + fixedMTUs(f, p) + quicRisk(p, p.Arrives),
		fmt.Sprintf("raise the MTU of the switches and tunnels on that path to %d, "+
			"or lower the hosts' MTU with `ip link set IFACE mtu %d`; "+
			`also allow ICMP "fragmentation needed" in firewalls`, p.Route, p.Arrives)}
}

// leastIPv6 is the minimum MTU of an IPv6 link, in octets (RFC 8200 section 5).
const leastIPv6 = 1280

// fixedMTUs returns a text about the overlay networks whose MTU cannot be lowered to the largest packet that reaches a
// node. It returns "" if there are none.
func fixedMTUs(f Facts, p Path) string {
	ap, _ := netip.ParseAddrPort(p.Addr) //nolint:errcheck // without an address it is as over IPv4
	if need := leastIPv6 + model.VXLANOverhead(ap.Addr()); f.NeedsIPv6 && p.Arrives < need {
		return fmt.Sprintf(", but IPv6 networks, including ingress, cannot go below %d: they need a path MTU of %d, "+
			"so their large packets are lost", leastIPv6, need)
	}
	return ""
}

// largestQUICHandshake is the size of the first packets of some QUIC programs: 1350 bytes, with the headers of UDP and
// IPv6. Unlike TCP, they learn no size before the handshake, and their packets are never fragmented.
const largestQUICHandshake = 1398

// quicRisk returns a text about QUIC if a path that carries packets of a size leaves too little for it, or else "".
func quicRisk(p Path, size int) string {
	ap, _ := netip.ParseAddrPort(p.Addr) //nolint:errcheck // without an address it is as over IPv4
	mtu := size - model.VXLANOverhead(ap.Addr())
	if mtu >= largestQUICHandshake {
		return ""
	}
	return fmt.Sprintf("; QUIC (HTTP/3) handshakes with packets above %d bytes fail", mtu)
}

// host returns an address without its port.
func host(addr string) string {
	if ap, err := netip.ParseAddrPort(addr); err == nil {
		return ap.Addr().String()
	}
	return addr
}

func paths(check string, list []Path, cure string) []Finding {
	var out []Finding
	for _, p := range list {
		what := p.Addr
		if p.Name != "" {
			what = p.Name + " (" + p.Addr + ")"
		}
		switch {
		case p.Err != "":
			out = append(out, Finding{check, Wrong, what + ": " + p.Err, cure})
		case p.Remark != "":
			out = append(out, Finding{check, Note, what + ": " + p.Remark, ""})
		default:
			out = append(out, Finding{check, OK, what + " answers", ""})
		}
	}
	return out
}
