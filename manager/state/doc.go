// Package state is the state that the managers replicate. It contains every object of the cluster, and records which
// object holds each address, port and number.
//
// A State is an immutable value. Apply takes a State and a command and returns the next State, a Result and the Changes
// that the command made. Apply is total and deterministic: it does not depend on clocks, random numbers, map order or
// goroutines. Every manager that applies the same entries therefore has the same state. If a state differs
// nevertheless, Hash shows it.
//
// A command checks everything before it writes anything, so a rejected command leaves the State unchanged. Planners
// propose exact results, such as "this endpoint gets 10.0.1.7". Apply checks them again and rejects those that are no
// longer possible. The commands in one log entry of a plan apply together, or not at all: see plan.go.
//
// Each command's apply method works on a transaction, x. In it, x.s is the State that is being modified, and x.m has
// the time and the actor of the log entry. During an upgrade, managers of two versions must get the same result, so
// many rules apply only from a feature level on: see README.md.
//
// Invariants:
//   - An address of a network has at most one holder: an endpoint, a slot, a service (VIP) or a node (ingress).
//   - A freed address is given out again only after its reuse delay, ClusterSpec.AddressRest, unless a user
//     requests it. reusedelay.go has the other exceptions, in which no old traffic can reach an unrelated task.
//   - Indexes depend only on the objects: a test rebuilds them after random commands.
//   - At most one task is wanted for each spec version in a slot of a service, or on a node for a global service.
package state
