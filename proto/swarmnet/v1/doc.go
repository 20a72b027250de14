// Package swarmnetv1 has the messages and services of swarmnet's gRPC API, generated from the .proto files beside it.
//
// Programs use [ControlClient], which [github.com/swarmnet/swarmnet/client.Dial] connects to a cluster. Its main
// objects are [Service], [Task], [Node], [Network] and [Endpoint]. docs/reference/api.md and api-other.md describe
// the methods for programs. The package also has the protocols between nodes, and the stored forms of the cluster's
// state.
package swarmnetv1
