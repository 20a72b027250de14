package swarmnet

// Difference is an object of ours in a node's kernel that differs from the desired state.
type Difference struct {
	// Part is the part of the node's network with the object: PartNetworks, PartPorts, PartFirewall, or "sandbox NAME".
	Part string
	// Surplus is set if the object exists and should not. Otherwise, it is missing or has the wrong settings.
	Surplus bool
	// Object is the object in the syntax of ip(8), bridge(8) or nft(8).
	Object string
}

// These are the parts of a node's network apart from its sandboxes.
const (
	PartNetworks = "networks"
	PartPorts    = "published ports"
	PartFirewall = "other firewalls"
)

// PartFloating is the part with the floating addresses and their rules.
const PartFloating = "floating addresses"

// PartManager is the part of a PartFailure that reports a manager that does not work.
const PartManager = "manager"

// PartGossip is the part of a PartFailure that reports a node whose gossip does not reach most other nodes.
const PartGossip = "gossip"

// PartSandbox returns the part for one sandbox.
func PartSandbox(name string) string { return "sandbox " + name }

// String returns the difference as a line of diff(1). "+" marks an object to add or correct, and "-" one to remove.
func (d Difference) String() string {
	if d.Surplus {
		return "- " + d.Object
	}
	return "+ " + d.Object
}

// NodeDiff is the result of comparing a node's kernel with the desired state.
type NodeDiff struct {
	Differences []Difference // ordered by part, and then in the order of their correction
	Unknown     []string     // parts that could not be compared, with the reasons
	// Repaired is the number of differences that the daemon has corrected since it started. It counts only differences
	// that appeared after the desired state had been applied.
	Repaired uint64
	// Failures are the parts that the daemon fails to correct.
	Failures []PartFailure
}

// Agrees reports whether everything was compared and there are no differences.
func (d NodeDiff) Agrees() bool { return len(d.Differences)+len(d.Unknown)+len(d.Failures) == 0 }
