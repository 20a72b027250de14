package raftnode

import (
	"errors"
	"fmt"

	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/manager/raftnode/wal"
)

var (
	// ErrStopped: the node no longer runs. Retry with another manager.
	ErrStopped = errors.New("the raft node has stopped")
	// ErrNoQuorum: the request ended while no leader was known. It is unknown whether a proposal was committed. Retry
	// later.
	ErrNoQuorum = errors.New("the group of managers has no leader: more than half of them must be up and reach each other")
	// ErrOverloaded: too many bytes of proposals are waiting. Nothing was proposed. Retry soon.
	ErrOverloaded = errors.New("too many proposals are waiting: try again in a second")
	// ErrRepeated: a later proposal of this node has the same id, and gets the answer.
	ErrRepeated = errors.New("the request was sent again")
	// ErrTooLarge: nothing was proposed. A retry does not help.
	ErrTooLarge = errors.New("the proposal is too large")
	// ErrDiskFull: nothing was proposed.
	ErrDiskFull = errors.New("the manager's disk is full: make room, or use another manager")
	// ErrDiskHangs: no write has finished for seconds. Nothing was proposed, unless the error is also that of the
	// context. Retry with another manager.
	ErrDiskHangs = errors.New("this manager's disk hangs")
	// ErrQuarantined: the node must no longer take part in the group, and cannot be repaired.
	ErrQuarantined = errors.New("this manager must not vote any more")
	// ErrRemoved: the node is no longer a member of the group.
	ErrRemoved = errors.New("this manager was removed from the group")
	// ErrUnreadable: the data is intact, but this version of the program cannot read it. The node takes no part in the
	// group until another version runs it. The error is also an ErrQuarantined.
	ErrUnreadable = fmt.Errorf("%w: this version of the program cannot read its data", ErrQuarantined)
	// ErrRefused: the state machine could not apply the proposal.
	ErrRefused = errors.New("the proposal cannot be read")
	// ErrNotMember: the node may not send messages as the member that it names.
	ErrNotMember = errors.New("not a member of the group of managers")
	// ErrMemberRemoved: the node names a member that was removed. The member may have been down and not know it.
	ErrMemberRemoved = fmt.Errorf("%w: it was removed", ErrNotMember)
	// ErrChange: the membership change is not possible. Nothing was changed.
	ErrChange = errors.New("the change of members was refused")
)

// withAdvice adds advice to an error of the disk. For damaged data it adds only the directory, because the advice
// depends on the other managers. The caller knows these and adds it.
func withAdvice(dir string, err error) error {
	switch {
	case errors.Is(err, ErrUnreadable):
		return fmt.Errorf("raftnode: %w; install the version that the other managers run, or the one that ran here before, and start the node again", err)
	case errors.Is(err, wal.ErrDamaged), errors.Is(err, ErrQuarantined):
		return fmt.Errorf("raftnode: %w (its data is in %s)", quarantine(err), dir)
	case errors.Is(err, wal.ErrKey):
		return fmt.Errorf("raftnode: open %s: %w; start the node with the key and the identity that it was made with", dir, quarantine(err))
	case errors.Is(err, vfs.ErrNoSpace):
		return fmt.Errorf("raftnode: %w: %w", ErrDiskFull, err)
	}
	return fmt.Errorf("raftnode: %w", err)
}

// quarantine wraps an error about damaged data in ErrQuarantined.
func quarantine(err error) error {
	if errors.Is(err, ErrQuarantined) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrQuarantined, err)
}
