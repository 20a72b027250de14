package state

import "github.com/swarmnet/swarmnet/model"

// item is a stored object with the digest of its encoding. The state's hash includes that digest.
type item[T any] struct {
	v   T
	sum uint64
}

// value returns the stored object, or an empty one for a nil item.
func (it *item[T]) value() (v T) {
	if it != nil {
		v = it.v
	}
	return v
}

// object returns the stored object, or nil for a nil item.
func (it *item[T]) object() Object {
	if it == nil {
		return nil
	}
	return it.v
}

// State is the replicated state of the managers. It is immutable and safe for concurrent readers.
type State struct {
	revision    uint64
	nextRaftID  uint64
	hash        uint64 // the sum of the digests of everything that is stored
	wordingHash uint64 // the part of hash that is due to the messages of rejections in applied

	objects

	// The comment of each table lists the parts of its key, and after a colon its content.
	freed        table[freedAddr]     // network, address: addresses that used to be held
	applied      table[*appliedEntry] // entry id: results of the last log entries, for those that come twice
	appliedOrder table[string]        // sequence: entry ids
	lastSeq      uint64               // sequence of the last entry

	// The following fields are derived from those above.
	cluster    *item[model.Cluster] // nil before the first command
	index      [indexCount]table[string]
	reuseQueue table[struct{}] // pool, reusableAt, address: freed addresses in the order of reuse
	heirs      table[struct{}] // slot, network, address: freed addresses that the slot may have early
	pools      table[pool]     // network, first address of the subnet: its available addresses
	usage      table[Usage]    // node: its number of tasks, and their reservations

	serviceTasks table[*item[model.Task]] // service, slot, revision of creation, task: see servicetasks.go

	// journal lists the last writes, for Since. It is not replicated, and begins with one empty record.
	journal journal
}

// New returns the empty state before the first command.
func New() *State { return &State{nextRaftID: 1, journal: journal{newer: &journalRecord{}}} }

// Revision returns the number of commands so far that changed the state.
func (s *State) Revision() uint64 { return s.revision }

// Hash returns the hash of the state. Different states have the same hash only with a probability of 2^-64. Hash is
// cheap.
func (s *State) Hash() uint64 {
	return s.hash + digest("revision", be64(s.revision)) + digest("raft", be64(s.nextRaftID)) + digest("sequence", be64(s.lastSeq))
}

// ComparedHash is Hash without the messages of rejections. Managers compare it, because each may have applied an entry
// with another version, and kept that version's messages in a snapshot.
func (s *State) ComparedHash() uint64 { return s.Hash() - s.wordingHash }

// copy returns a State that may be written to without an effect on s.
func (s *State) copy() *State {
	c := *s
	c.share()
	return &c
}

// share makes the next write to each table copy its tree: see table.share.
func (s *State) share() {
	for _, k := range storedKinds {
		k.share(s)
	}
	s.freed.share()
	s.applied.share()
	s.appliedOrder.share()
	s.reuseQueue.share()
	s.heirs.share()
	s.pools.share()
	s.usage.share()
	s.serviceTasks.share()
	for i := range s.index {
		s.index[i].share()
	}
}
