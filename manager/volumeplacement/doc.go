// Package volumeplacement decides which copy of a volume a task gets, and so on which node it must run. The scheduler,
// releases, moves, the protection of volumes, warnings and doctor all use its answers, so they agree for every client.
// It is pure. DESIGN.md has the model.
//
// # Terms
//
//   - A copy is the volume of one name on one node. Nothing keeps copies equal.
//   - A decision is a command that records a copy as the current one. The copy that it replaces is then outdated.
//   - A branch is the copies that have replaced each other, and its head is the current one. A name has several
//     branches only if its users cannot share a node.
//   - The data node of a slot is the node that has its data.
//   - A task follows a volume if it goes to the node with the data. A service spreads a volume if each of its nodes
//     has its own instead.
//   - A group is the slots that share copies or a network namespace. They change nodes together.
//   - A release is a user's permission for a slot to start without its data.
//   - An activation makes a copy that was imported from a backup the current one.
//
// # Rules
//
//  1. The current copy is a recorded decision: source.go reads the record, and decide.go changes it for a
//     first use, a failover and release.go. move.go plans a move.
//  2. Services that share volumes are one group: group.go, and partners.go before they are placed.
//     sidecars.go adds those that share their network namespaces.
//  3. Data is never replaced silently: location.go lets a task wait, and warnings.go says why. Package scheduler
//     finds the advice, among the nodes that advice.go suggests.
//  4. A second writer is announced: writers.go.
//  5. Other mounts hold a task only while they have data: holds.go. binds.go finds the nodes that suit its bind mounts.
package volumeplacement
