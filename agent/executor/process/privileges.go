package process

import (
	"errors"
	"fmt"
	"math/bits"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// dropPrivileges sets the user, capabilities and no_new_privs of the calling thread for the next exec.
func (e entry) dropPrivileges() error {
	if e.NoNewPrivileges {
		if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
			return fmt.Errorf("cannot set no-new-privileges: %w", err)
		}
	}
	if e.Dropped == 0 && e.Added == 0 {
		return become(e.User)
	}
	for c := range uintptr(64) {
		if e.Dropped>>c&1 == 0 {
			continue
		}
		err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0)
		if err != nil && !errors.Is(err, unix.EINVAL) { // EINVAL: the kernel has no such capability
			return fmt.Errorf("cannot drop capabilities: %w", err)
		}
	}
	if err := unix.Prctl(unix.PR_SET_KEEPCAPS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("cannot keep capabilities: %w", err)
	}
	if err := become(e.User); err != nil {
		return err
	}
	return e.setCapabilities()
}

// setCapabilities removes the dropped capabilities from the thread's sets. A user other than root gets the added ones
// as ambient capabilities, because exec clears all others.
func (e entry) setCapabilities() error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return fmt.Errorf("cannot read capabilities: %w", err)
	}
	if lacks := e.Added &^ (uint64(sets[1].Permitted)<<32 | uint64(sets[0].Permitted)); lacks != 0 {
		name := model.CapabilityNames()[bits.TrailingZeros64(lacks)]
		return fmt.Errorf("%s cannot be added: this node's daemon does not have it", name)
	}
	keep, ambient := ^e.Dropped, uint64(0)
	if e.User != nil && e.User.Uid != 0 {
		keep, ambient = e.Added, e.Added
	}
	for i := range sets {
		s, keep := &sets[i], uint32(keep>>(32*i))
		s.Permitted &= keep
		s.Effective, s.Inheritable = s.Permitted, s.Inheritable&keep|uint32(ambient>>(32*i))
	}
	err := unix.Capset(&header, &sets[0])
	for c := uintptr(0); c < 64 && err == nil; c++ {
		if ambient>>c&1 == 1 {
			err = unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, c, 0, 0)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot set capabilities: %w", err)
	}
	return nil
}

// become changes the user and the groups, unless who is nil.
func become(who *syscall.Credential) error {
	if who == nil {
		return nil
	}
	groups := make([]int, len(who.Groups))
	for i, g := range who.Groups {
		groups[i] = int(g)
	}
	err := syscall.Setgroups(groups)
	if err == nil {
		err = syscall.Setgid(int(who.Gid))
	}
	if err == nil {
		err = syscall.Setuid(int(who.Uid))
	}
	if err != nil {
		return fmt.Errorf("%w: as user %d:%d: %w", executor.ErrNotExecutable, who.Uid, who.Gid, err)
	}
	return nil
}
