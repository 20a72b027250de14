// Package daemon runs one node. It joins and leaves clusters, and runs the agent and, on a manager, the manager. It
// serves the local socket, through which users on the host control the node.
//
// Three terms recur in its files:
//   - A member is the part of the daemon that runs while the node is in a cluster: see member.go.
//   - The record is the file from which a member starts, with its addresses and its managers: see record.go.
//   - A sandbox is a container, or a host program with its own network stack. The node's own sandboxes are those that
//     a user runs here, as opposed to the tasks of services.
package daemon
