package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/ingress/firewall"
)

// Probes decide whether a port is open. Rules only name the cause, and decide if there was no probe.

// These are the uses of ports.
const (
	ForVXLAN     = "VXLAN"
	ForWireGuard = "WireGuard"
	ForGossip    = "gossip"
	ForAPI       = "the cluster's API"
	ForPublished = "published"
)

// Probe is the result of sending packets to a port. The answer to a UDP probe goes to the sender's port with the same
// use, so the cause of a failure may be at either end.
type Probe struct {
	Port firewall.Port
	Err  string // empty: there was an answer
}

// Refused is the error of a probe if the host answers that nothing listens.
const Refused = "refused"

// Failed returns the ports of the probes without an answer.
func Failed(probes []Probe) (out []firewall.Port) {
	for _, p := range probes {
		if p.Err != "" {
			out = append(out, p.Port)
		}
	}
	return out
}

func portList(ports []firewall.Port) string {
	var names []string
	for _, p := range ports {
		names = append(names, p.String())
	}
	return strings.Join(names, ", ")
}

// BlocksIn returns the rules of this host that may drop packets of other nodes to ports.
func (f Facts) BlocksIn(ports []firewall.Port) (out []firewall.Block) {
	for _, c := range f.Incoming {
		if c.Filters(f.Underlay.Addr) {
			out = append(out, c.BlocksIn(ports, f.Underlay.Name)...)
		}
	}
	return out
}

// BlocksOut returns the rules of this host that may drop its packets to ports of other nodes.
func (f Facts) BlocksOut(ports []firewall.Port) (out []firewall.Block) {
	for _, c := range f.Outgoing {
		if c.Filters(f.Underlay.Addr) {
			out = append(out, c.BlocksOut(ports, f.Underlay.Name)...)
		}
	}
	return out
}

// Explained adds the causes and cures of blocks to a finding. If some are certain, it leaves out the others.
func Explained(f Finding, blocks []firewall.Block) Finding {
	certain := slices.ContainsFunc(blocks, func(b firewall.Block) bool { return b.Certain })
	var causes, cures []string
	for _, b := range blocks {
		if b.Certain == certain && !slices.Contains(causes, b.Cause) {
			causes = append(causes, b.Cause)
		}
		if b.Certain == certain && !slices.Contains(cures, b.Cure) {
			cures = append(cures, b.Cure)
		}
	}
	switch {
	case certain:
		f.Found += "; dropped by " + strings.Join(causes, " and ")
		f.Cure = strings.Join(cures, "; ")
	case causes != nil:
		f.Found += "; perhaps dropped by " + strings.Join(causes, " or ")
		f.Cure = strings.Join(cures, "; ") + "; otherwise " + f.Cure
	}
	return f
}

// FindPacketDrop is the advice for failed probes without a known cause.
const FindPacketDrop = "run `tcpdump -ni any host PEER` on both hosts to see where the packets are lost. " +
	"If they leave one and do not reach the other, check the firewalls in between, such as a cloud's security groups"

// nodes reports the probes from this node to the others.
func nodes(f Facts) (out []Finding) {
	for _, n := range f.Nodes {
		if n.Err == "" && len(Failed(n.Out)) > 0 {
			out = append(out, closedPorts(f, n))
			continue
		}
		found := paths("node", []Path{n},
			"check that the node is up, and that no firewall blocks its VXLAN port (UDP)")[0]
		var ports []firewall.Port
		for _, p := range n.Out {
			ports = append(ports, p.Port)
		}
		if found.Verdict == OK && ports != nil {
			found.Found += " on " + portList(ports)
		}
		out = append(out, Explained(found, n.Detours))
	}
	return out
}

// closedPorts reports a node that is up and does not answer on all ports.
func closedPorts(f Facts, n Path) Finding {
	var blocks []firewall.Block
	for _, b := range n.Blocks {
		b.Cause, b.Cure = b.Cause+" on "+n.Name, "on "+n.Name+": "+b.Cure
		blocks = append(blocks, b)
	}
	answers := slices.DeleteFunc(slices.Clone(f.Ports), func(p firewall.Port) bool { return !n.failedBothWays(p) })
	for _, b := range slices.Concat(n.Detours, f.BlocksOut(Failed(n.Out)), f.BlocksIn(answers)) {
		b.Cause, b.Cure = b.Cause+" here", "here: "+b.Cure
		blocks = append(blocks, b)
	}
	var errs []string
	for _, p := range n.Out {
		if p.Err != "" {
			errs = append(errs, p.Port.String()+": "+p.Err)
		}
	}
	found := fmt.Sprintf("%s (%s) is up, but probes fail: %s", n.Name, host(n.Addr), strings.Join(errs, ", "))
	return Explained(Finding{"node", Wrong, found, "check that its daemon is running; if so, " + FindPacketDrop}, blocks)
}

// failedBothWays reports whether a probe to the node has failed whose answer would arrive at the port own.
func (n Path) failedBothWays(own firewall.Port) bool {
	return own.Protocol == "udp" &&
		slices.ContainsFunc(Failed(n.Out), func(p firewall.Port) bool { return p.Protocol == "udp" && p.For == own.For })
}

// probesTo returns the nodes that reach a port of this one, and those that do not. It leaves out failures that the
// check nodes reports.
func (f Facts) probesTo(port firewall.Port) (passed, failed []string) {
	for _, n := range f.Nodes {
		for _, p := range n.In {
			switch {
			case p.Port.For != port.For || p.Port.Protocol != port.Protocol:
			case p.Err == "":
				passed = append(passed, n.Name)
			case !n.failedBothWays(port):
				failed = append(failed, n.Name)
			}
		}
	}
	return passed, failed
}

// nodePorts reports whether other nodes reach the ports of this one.
func nodePorts(f Facts) (out []Finding) {
	var open, closed, untested []firewall.Port
	var reach, fail []string
	for _, p := range f.Ports {
		switch passed, failed := f.probesTo(p); {
		case failed != nil:
			closed, fail = append(closed, p), append(fail, failed...)
		case passed != nil:
			open, reach = append(open, p), append(reach, passed...)
		default:
			untested = append(untested, p)
		}
	}
	names := func(all []string) string { slices.Sort(all); return some(slices.Compact(all)) }
	if closed != nil {
		found := fmt.Sprintf("probes from %s do not reach this node on %s", names(fail), portList(closed))
		out = append(out, Explained(Finding{"node-ports", Wrong, found, FindPacketDrop}, f.BlocksIn(closed)))
	}
	out = append(out, closedByRules(f, untested)...)
	// Gossip over UDP has the same ports in both directions, so a firewall takes its probes for replies.
	replies := slices.DeleteFunc(slices.Clone(open), func(p firewall.Port) bool {
		return p.For != ForGossip || p.Protocol != "udp"
	})
	for _, x := range closedByRules(f, replies) {
		out = append(out, Finding{x.Check, Note,
			x.Found + "; gossip gets through only as replies to this node's own packets", x.Cure})
	}
	if out != nil || len(f.Ports) == 0 {
		return out
	}
	if open != nil {
		return one("node-ports", OK,
			fmt.Sprintf("probes from %s reach this node on %s", names(reach), portList(open)), "")
	}
	const found = "no firewall chain drops traffic from other nodes"
	for _, n := range f.Nodes {
		if n.InErr != "" {
			return one("node-ports", Note, found+", but "+n.Name+" sent no probes: "+n.InErr,
				"run `swarmnet doctor` there")
		}
	}
	return one("node-ports", OK, found, "")
}

// closedByRules reports ports that no rule can accept.
func closedByRules(f Facts, ports []firewall.Port) (out []Finding) {
	verdict := Wrong
	if len(f.Nodes) == 0 {
		verdict = Note // until another node joins
	}
	for _, b := range f.BlocksIn(ports) {
		if b.Certain {
			found := b.Cause + " drops traffic from other nodes to " + portList(b.Ports)
			out = append(out, Finding{"node-ports", verdict, found, b.Cure})
		}
	}
	return out
}

// TooMuchLoss is the percentage of lost probes from which a path is faulty.
const TooMuchLoss = 5

// FindLossCounters is the advice for a path that loses packets.
const FindLossCounters = "look for rising error or drop counters in `ip -s link`, `tc -s qdisc` and `iptables -vL`, " +
	"and on the switch port"

func losses(f Facts) (out []Finding) {
	for _, n := range f.Nodes {
		if n.Lost >= TooMuchLoss {
			found := fmt.Sprintf("packet loss: %d %% of the probes to %s are lost", n.Lost, n.Name)
			out = append(out, Finding{"loss", Wrong, found, FindLossCounters})
		}
	}
	return out
}
