// Package scheduler assigns tasks to nodes. It is a pure planner: everything that it needs is in the state.
//
// # How it chooses a node
//
// Some tasks have no choice, or little:
//
//   - A task of a global service is created for one node.
//   - A sidecar goes to the node of its owner, and the owner needs a node that suits all its sidecars (sidecars.go).
//   - A task with data goes to the node that has the data. If that node cannot take it, the task waits, unless it may
//     fail over or a user has released its slot (datanode.go).
//   - A task with bind mounts needs a node that has their sources, with the right files (binds.go).
//
// Tasks that an owner or data ties to a node are placed first, so that others do not take their room.
//
// For any other task, the candidates are the nodes that meet its constraints and platforms, and can take it now. Such
// a node is ready and active, and has the devices, host ports, CPU and memory that the task needs (checkFit). The first
// of these criteria in which two candidates differ decides between them (isBetter):
//
//  1. The node is not cut off from the others.
//  2. Tasks of the same service and spec version have recently failed less on it (failures.go).
//  3. It has no severe condition, such as a full disk (conditions.go).
//     After that, it suits the task's bind mounts better (binds.go).
//  4. It has no mild condition, such as low disk space. But a node that has one wins if only the other node already
//     has a replica of the service.
//  5. Its zone has fewer tasks of the service, and then the node itself (spread.go).
//  6. It has fewer tasks in total.
//  7. It has the lower Node.Index.
//
// If there is no candidate, the task stays pending, and its status says why (reason.go). A task also waits while
// another writer excludes it from a volume on a server (writers.go).
//
// # Advice
//
// If a task waits for its data, its status names the commands that end the wait (advice.go). Each has first been applied
// to a draft, on which the task then got a node (trial.go).
package scheduler
