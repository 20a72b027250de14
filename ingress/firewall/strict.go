package firewall

import (
	"fmt"
	"slices"
	"strings"
)

// Since version 2.3, firewalld has the setting StrictForwardPorts. With yes, each of its filter chains sends translated
// connections to a chain of their own, before any zone or policy sees them:
//
//	chain filter_FORWARD      { …; ct status dnat jump filter_FORWARD_dnat; … }
//	chain filter_FORWARD_dnat { ct original proto-dst 8080 accept; reject }   # one accept for each forward-port
//
// See https://firewalld.org/2024/11/strict-forward-ports.

// StrictSetting names that setting in findings.
const StrictSetting = "firewalld's StrictForwardPorts=yes"

// isStrictJump reports whether a rule of the chain is the one that the setting adds.
func (c Chain) isStrictJump(r Rule) bool {
	return c.Table == "firewalld" && r.Translated && r.Action == Jump && strings.HasSuffix(r.To, "_dnat")
}

// IsStrict reports whether the chain is firewalld's, with StrictForwardPorts=yes.
func (c Chain) IsStrict() bool { return slices.ContainsFunc(c.Rules, c.isStrictJump) }

// WithoutStrictness returns the chain as it is with StrictForwardPorts=no. The setting decides port by port, and no rule
// for an interface overrides it.
func (c Chain) WithoutStrictness() Chain {
	if i := slices.IndexFunc(c.Rules, c.isStrictJump); i >= 0 {
		c.Rules = slices.Clone(c.Rules)
		c.Rules[i] = Rule{Translated: true, Action: Accept}
	}
	return c
}

// StrictlyRejects reports whether StrictForwardPorts=yes closes a port to other machines or, if the port is on loopback,
// to the host.
func (h Host) StrictlyRejects(p Published) bool {
	_, packet := h.packets(p)
	chains := h.Forwarding
	if p.HostIP.IsLoopback() {
		chains, packet.IIF = h.Outgoing, ""
	}
	return slices.ContainsFunc(chains, func(c Chain) bool {
		if !c.IsStrict() {
			return false
		}
		taken, _ := c.path(packet)
		hasForwardPort := slices.ContainsFunc(taken, step.opensPort)
		return taken[len(taken)-1].name == StrictSetting && !hasForwardPort
	})
}

// LetPassStrict returns commands that open ports on all addresses to all clients, with StrictForwardPorts=yes. The
// accept rule of a forward-port applies to both families.
func LetPassStrict(ports []Published) string {
	var open, forward string // firewall-cmd takes only one kind of option
	for _, p := range ports {
		open += fmt.Sprintf(" --add-port=%d/%s", p.Number, p.Protocol)
		forward += fmt.Sprintf(" --add-forward-port=port=%d:proto=%s:toaddr=%s", p.Number, p.Protocol, p.To.Addr())
	}
	return fmt.Sprintf("`firewall-cmd --permanent%s; firewall-cmd --permanent%s; firewall-cmd --reload`", open, forward)
}
