// Package tables lets a node follow its cluster by gossip while its session brings no changes. It is pure.
//
// The tables are the cluster's endpoints, services, networks and nodes at one revision. The leader publishes them as its
// own gossip rows, with a Publisher. A batch of rows is signed and atomic, so a receiver has the exact tables of one
// revision, and an absent object was removed. Releases that do not know these rows relay them like any others.
//
// Every node stores the rows, but decodes them only when it needs them, with a Reader. A Follower decides when that is,
// and passes them to Advance, which returns the node's next assignment set.
//
// Owners cannot publish their own endpoints instead. Such rows cannot remove an endpoint that the managers have given
// up, a removed service has no owner, and the rows of a node that the receiver does not know yet are refused.
package tables
