// Package gossip has the tables that nodes exchange with each other: rows with a single writer, their merge, digests
// and repair. It is pure. Package overlay/gossip/member sends the messages over hashicorp/memberlist.
//
// Each row has one owner. This is the node that the row describes, or that runs the described object. An owner
// numbers its changes and signs them in batches. A batch has the range of its numbers. For each owner, a node stores
// a batch with the owner's whole state and all batches after it, without a gap. So it has the exact state that the
// owner had at that number. A row that is absent has been deleted. This needs no timestamps, no tombstones with a
// timeout, and no rules for conflicts. Batches are relayed unchanged. Each receiver checks the signature with the
// owner's public key, which it has from Raft.
//
// A head identifies the stored state of an owner by a version and a sequence number. A Speaker sends new batches at
// once: to all nodes in a small cluster, otherwise to a few random ones, which relay them. For some ticks it also
// sends the new heads, so that a node that missed a batch can pull it. Repair compares digests with a random peer:
// first the root, then the buckets, then the heads in buckets that differ. Missing batches are then pulled. A
// peer that appears is greeted with such a comparison. Greetings and unanswered pulls are repeated twice. A node that
// lacks much downloads it in pages, from one peer at a time.
//
// Every node stores and relays all batches, but its view has only the rows of the networks that it follows. The leader
// also owns rows with the cluster's endpoints, services, networks and nodes: see TablesHeaderKey.
//
// A version consists of the epoch that Raft assigned at the agent's start, and a number that distinguishes starts
// within an epoch. If an owner receives a batch of its own that it does not remember, it is from an earlier start.
// The owner then begins a higher version with its whole state.
package gossip
