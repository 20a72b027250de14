package ipvs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/ipvs"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// sysctls are settings of each namespace with IPVS (Documentation/networking/ipvs-sysctl.rst).
var sysctls = [][2]string{
	// Conntrack sees the translated connections, so that replies are translated back and connection marks work.
	{"net/ipv4/vs/conntrack", "1"},
	// If a client reuses a port, it is a new connection. So it does not go to a destination that accepts no new ones.
	{"net/ipv4/vs/conn_reuse_mode", "1"},
	// If a destination is removed, its connections are removed, too, so that UDP packets go to another one at once.
	{"net/ipv4/vs/expire_nodest_conn", "1"},
	{"net/ipv4/vs/expire_quiescent_template", "1"},
	// Packets of an unknown TCP connection go to some destination, which resets it. Otherwise the client would hang.
	{"net/ipv4/vs/sloppy_tcp", "1"},
}

// noEstimation stops a timer that computes rates, which nothing reads. The setting exists since Linux 5.16, and is
// read-only in a user namespace.
var noEstimation = [2]string{"net/ipv4/vs/run_estimation", "0"}

// unlimitedICMP are settings of the fabric, to which clients of other hosts connect
// (Documentation/networking/ip-sysctl.rst). If a service has no destination, IPVS refuses a client by an ICMP error.
// By default the kernel sends only one such error per second to a host. A client without an error retries after one,
// two and four seconds, so it would notice a new destination late. The mask is the kernel's default without
// "destination unreachable". ICMPv6 has no such mask before Linux 5.2.
var unlimitedICMP = [][2]string{{"net/ipv4/icmp_ratemask", "6160"}, {"net/ipv6/icmp/ratelimit", "0"}}

// noSecondRoute keeps IPVS from routing a reply again after it has changed the source. In the fabric, the mark of a
// reply chooses its route.
var noSecondRoute = [][2]string{{"net/ipv4/vs/snat_reroute", "0"}}

// timeouts are the times after which an idle connection is removed. The default of IPVS for TCP is 15 minutes. This
// is the value of conntrack, 5 days.
var timeouts = ipvs.Config{TimeoutTCP: 432000 * time.Second, TimeoutTCPFin: 120 * time.Second, TimeoutUDP: 300 * time.Second}

// EnsureSettings applies the settings to the namespace at path, which must be that of the connection. If external is
// set, clients of other hosts connect to the namespace.
func (c *Conn) EnsureSettings(ctx context.Context, path string, external bool) (changes int, err error) {
	ns, err := nl.OpenIn(ctx, path)
	if err != nil {
		return 0, err
	}
	defer ns.Close()
	want := sysctls
	if external {
		want = slices.Concat(sysctls, unlimitedICMP, noSecondRoute)
	}
	if !ns.HasIPv6() {
		want = slices.DeleteFunc(slices.Clone(want), func(s [2]string) bool { return strings.HasPrefix(s[0], "net/ipv6/") })
	}
	if ns.NS().Do(func() error { return unix.Access("/proc/sys/"+noEstimation[0], unix.W_OK) }) == nil {
		want = append(slices.Clip(want), noEstimation)
	}
	differing, err := ns.OtherSysctls(want)
	if err != nil {
		return 0, fmt.Errorf("IPVS: %w", err)
	}
	for _, s := range differing {
		if err := ns.Sysctl(s[0], s[1]); err != nil {
			return changes, err
		}
		changes++
	}
	have, err := c.handle.GetConfig()
	if err != nil {
		return changes, fmt.Errorf("cannot read IPVS's timeouts: %w", err)
	}
	if *have == timeouts {
		return changes, nil
	}
	p := plan.From(ctx)
	p.Add("ipvs timeouts tcp %v tcpfin %v udp %v", timeouts.TimeoutTCP, timeouts.TimeoutTCPFin, timeouts.TimeoutUDP)
	if p.IsDry() {
		return changes + 1, nil
	}
	if err := c.handle.SetConfig(&timeouts); err != nil {
		return changes, fmt.Errorf("cannot set IPVS's timeouts: %w", err)
	}
	return changes + 1, nil
}

// IdleTCP returns the time after which an idle TCP connection is removed.
func (c *Conn) IdleTCP() (time.Duration, error) {
	have, err := c.handle.GetConfig()
	if err != nil {
		return 0, fmt.Errorf("cannot read IPVS's timeouts: %w", err)
	}
	return have.TimeoutTCP, nil
}
