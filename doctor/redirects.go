package doctor

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/firewall"
)

// redirectedPorts reports the host's NAT rules that redirect connections to a published port.
func redirectedPorts(f Facts) (out []Finding) {
	// If another program has kept a port on loopback, a redirect may be meant for that program.
	ports := slices.DeleteFunc(slices.Clone(f.Published), func(p firewall.Published) bool {
		return slices.ContainsFunc(f.Objects.Spared, func(k ingress.PortKey) bool {
			return k.Published == p.Number && k.Protocol.String() == p.Protocol
		})
	})
	for _, r := range f.Firewalls(f.outside()).Redirects(ports) {
		out = append(out, f.redirectFinding(r))
	}
	return out
}

func (f Facts) redirectFinding(r firewall.Redirect) Finding {
	first, last, protocol := r.From[0], r.From[1], r.To.Protocol
	from := fmt.Sprintf("%d/%s", first, protocol)
	switch {
	case last == 0:
		from = "any port"
	case first != last:
		from = fmt.Sprintf("%d-%d/%s", first, last, protocol)
	}
	found := fmt.Sprintf("%s: %s redirects to the published port %s, which cannot work: "+
		"the kernel translates a connection's destination only once", from, r.Rule, r.To)
	remove := "delete that rule"
	if r.Maker == firewall.Firewalld {
		remove = "remove that forward-port, which `firewall-cmd --list-all-zones` shows"
	}
	if first != last || last == 0 {
		return Finding{ClosedPortCheck, Wrong, found, "publish the ports that clients use, and " + remove}
	}
	// The rule then does harm only if its chain runs before ours, which the probes of the routing mesh show.
	if slices.ContainsFunc(f.Published, func(p firewall.Published) bool { return p.Number == first && p.Protocol == protocol }) {
		return Finding{ClosedPortCheck, Note, found, remove + ", because " + from + " is published itself"}
	}
	port := fmt.Sprintf("%d:%d/%s", first, r.To.Target, protocol)
	if r.To.HostIP.IsValid() { // it must not become public
		port = fmt.Sprintf("ip=%s,published=%d,target=%d,protocol=%s", r.To.HostIP, first, r.To.Target, protocol)
	}
	return Finding{ClosedPortCheck, Wrong, found,
		fmt.Sprintf("publish %s too, as with `swarmnet service update --publish-add %s SERVICE`, and %s", from, port, remove)}
}
