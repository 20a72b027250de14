// Package model defines the objects of the system: cluster, nodes, networks, endpoints, services and tasks. It also
// has their identifiers, VNIs and MAC addresses, and their validation.
//
// Begin with these five types. Most others are their parts.
//
//   - [Service] is a program that the cluster keeps running, as its [ServiceSpec] says.
//   - [Task] is one replica of a service, on one node.
//   - [Node] is a host of the cluster.
//   - [Network] connects tasks across nodes.
//   - [Endpoint] has the addresses of a task on a network.
//
// To call a cluster, use [github.com/swarmnet/swarmnet/client]. Its methods take and return the generated messages of
// these types, which [github.com/swarmnet/swarmnet/proto/wire] converts.
//
// The package is plain data. It imports only the standard library, reads no clock and does no I/O. Shared objects are
// immutable: copy an object, including its slices and maps, before you change it.
package model
