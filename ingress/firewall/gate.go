package firewall

// The host translates the destination of a published port before its rules for incoming traffic see the packet, which
// then never meets them. So a gate (see ingress/firewall/kernel) repeats those rules before that translation. The table that has
// the ports and the tables of the gate tell each other about a connection's first packet through its priority. The
// kernel sets that field again when it forwards the packet.
const (
	// Unchecked is the priority of a packet to a published port until the gate has admitted it. Without a gate, it stays.
	Unchecked = 0x0100_0001
	// Refused is the priority of a packet that the host's rules would drop.
	Refused = 0x0100_0002
)

// GateTables begins the names of the gate's tables.
const GateTables = "swarmnet_gate"

// Unrepeated is a rule for incoming traffic that the gate cannot repeat exactly. If it accepts, the gate leaves it out.
// If it may drop, the gate drops all packets that meet its other conditions.
type Unrepeated struct {
	Name string
	// Part is the match or expression that cannot be repeated.
	Part   string
	Family string
	// Rule has the other conditions, and the action Accept or Drop.
	Rule Rule
}

// Affects reports whether the gate may close a port that the rule would leave open. An accept for any port does not
// count, because it was hardly meant for this one.
func (u Unrepeated) Affects(p Published, outside string) bool {
	arriving, _ := Host{Outside: outside}.packets(p)
	mayMatch, _ := u.Rule.matches(arriving)
	isMeant := u.Rule.Action == Drop || step{rules: []Rule{u.Rule}}.namesPort()
	return mayMatch && isMeant && Chain{Family: u.Family}.Filters(p.To.Addr())
}
