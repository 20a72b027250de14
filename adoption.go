package swarmnet

import "slices"

// Adoption describes a sandbox in a network namespace that another program, usually a container engine, has made and
// will end. The sandbox has no command. It is removed with its last claim.
type Adoption struct {
	// Netns is the path at which the other program keeps the namespace.
	Netns string
	// Resolver means that the engine has a resolver at ResolverAddr. It gets the queries for names that are not ours.
	Resolver bool
	Claims   []Claim
}

// Claim is an engine's request for one endpoint of an adopted sandbox. Owner and Key identify it on the node.
type Claim struct {
	Owner, Key string
	Network    NetworkID
	// Ports are published while the claim exists. With PortsHeld, the node leaves it to the engine to bind them.
	Ports     []PortSpec
	PortsHeld bool
	// Moving means that the engine is moving the interface into the namespace or out of it. The node does not change
	// the interface meanwhile.
	Moving bool
}

// Moving reports whether the engine is moving any interface.
func (a Adoption) Moving() bool {
	return slices.ContainsFunc(a.Claims, func(c Claim) bool { return c.Moving })
}

// On returns the claim on a network, or the zero Claim.
func (a Adoption) On(network NetworkID) Claim {
	for _, c := range a.Claims {
		if c.Network == network {
			return c
		}
	}
	return Claim{}
}
