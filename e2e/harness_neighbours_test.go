package e2e

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// sender is a client on a node: the host, a container, or a machine that the test has attached to it.
type sender struct{ node, prefix string }

func hostSender(node string) sender      { return sender{node: node} }
func containerSender(name string) sender { return sender{"n1", "swarmnet exec " + name + " -- "} }
func machineSender(name string) sender   { return sender{"n1", "nsenter --net=/run/netns/" + name + " "} }

// attachMachine returns a script that connects a new machine to an interface of the host with the same name. The host
// gets the addresses 10.N.0.1 and fd00:N::1. The machine's end with 2, and the host is its gateway.
func attachMachine(name string, subnet int) string {
	return fmt.Sprintf(`ip netns add %[1]s; ip link add %[1]s up type veth peer name eth0 netns %[1]s
		ip addr add 10.%[2]d.0.1/24 dev %[1]s; ip addr add fd00:%[2]d::1/64 dev %[1]s nodad
		ip -n %[1]s link set lo up; ip -n %[1]s link set eth0 up
		ip -n %[1]s addr add 10.%[2]d.0.2/24 dev eth0; ip -n %[1]s addr add fd00:%[2]d::2/64 dev eth0 nodad
		ip -n %[1]s route add default via 10.%[2]d.0.1; ip -n %[1]s route add default via fd00:%[2]d::1
		`, name, subnet)
}

// portInBothFamilies returns the addresses of a node with a port.
func portInBothFamilies(node string, port uint16) []string {
	return []string{netip.AddrPortFrom(lab.Addr(node), port).String(), netip.AddrPortFrom(lab.Addr6(node), port).String()}
}

// serveOn starts whoami as a sender, on port 80.
func (c cluster) serveOn(s sender) {
	c.t.Helper()
	c.sh(s.node, "("+s.prefix+"swarmnet whoami >/dev/null 2>&1 &)")
	c.getsAnswers(s, "127.0.0.1:80")
}

// tryTCPAndUDP returns the replies of whoami at HOST:PORT.
func (c cluster) tryTCPAndUDP(from sender, to string, timeout time.Duration) (out []probe.Reply) {
	c.t.Helper()
	for _, ask := range []string{"ask 'http://" + to + "'", "udp '" + to + "'"} {
		line := fmt.Sprintf("%sswarmnet probe %s --timeout %s", from.prefix, ask, labtest.Patience(timeout))
		out = append(out, decode[[]probe.Reply](c.t, c.sh(from.node, line))...)
	}
	return out
}

// getsAnswers waits until each server answers a sender.
func (c cluster) getsAnswers(from sender, servers ...string) {
	c.t.Helper()
	for _, to := range servers {
		labtest.Eventually(c.t, fmt.Sprint(to, " to answer ", from), func() error {
			for _, r := range c.tryTCPAndUDP(from, to, time.Second) {
				if r.Err != "" {
					return fmt.Errorf("%s: %s", r.URL, r.Err)
				}
			}
			return nil
		})
	}
}

// getsNoAnswers checks that no server answers a sender.
func (c cluster) getsNoAnswers(from sender, servers ...string) {
	c.t.Helper()
	for _, to := range servers {
		for _, r := range c.tryTCPAndUDP(from, to, 200*time.Millisecond) {
			if r.Err == "" {
				c.t.Errorf("%s answers %v, which it sees as %s", r.URL, from, r.Answer.Client)
			}
		}
	}
}
