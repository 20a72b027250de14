package process

import (
	"context"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/timing/boottime"
	"github.com/swarmnet/swarmnet/model"
)

// A task with fencing runs only while it has a lease. The lease begins at a moment of package boottime, and lasts for
// the task's FenceAfter. The shim watches it, so that the task also stops if the daemon is dead or stalled.

// RenewLease lets the lease of a workload begin at since. It has no effect if the former lease has expired.
func (e *Executor) RenewLease(id model.TaskID, since time.Duration) error {
	h, err := e.get(id)
	if err != nil {
		return err
	}
	return h.ask(request{Op: "lease", Lease: since}, writeTimeout)
}

// later returns at + d, or the latest moment if the sum overflows.
func later(at, d time.Duration) time.Duration { return at + min(d, math.MaxInt64-max(at, 0)) }

// expiry returns the end of the lease. The caller holds the lock.
func (s *shim) expiry() time.Duration {
	return later(s.spec.Lease, s.spec.Confinement.Settings.NodeLoss.FenceAfter)
}

// renewLease extends a lease that is still valid. After its expiry, the managers may have replaced the task.
func (s *shim) renewLease(since time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if boottime.Now() < s.expiry() {
		s.spec.Lease = max(s.spec.Lease, since)
	}
}

// watchLease stops the workload when its lease expires, if it needs one. If the lease has expired already, the
// command is not started.
func (s *shim) watchLease() error {
	if s.spec.Confinement.Settings.NodeLoss.FenceAfter == 0 {
		return nil
	}
	timer, err := boottime.NewTimer()
	if err != nil {
		return err
	}
	context.AfterFunc(s.life, timer.Close)
	next, fenced := s.checkLease()
	go func() {
		err := timer.Sleep(next)
		for ; err == nil && !fenced; err = timer.Sleep(next) {
			next, fenced = s.checkLease()
		}
		if err != nil && s.life.Err() == nil {
			fmt.Fprintln(os.Stderr, "swarmnet shim:", err)
		}
		s.stop(0, 0)
	}()
	return nil
}

// leaveLANs removes the macvlan interfaces of a workload that was fenced. If the daemon is dead, the sandbox would keep
// answering for their addresses, and no other node could take them.
func (s *shim) leaveLANs() {
	s.mu.Lock()
	fenced := s.spec.Confinement.Settings.NodeLoss.FenceAfter > 0 && boottime.Now() >= s.expiry()
	s.mu.Unlock()
	if ownsSandbox := s.spec.DNS.IsValid(); !fenced || !ownsSandbox {
		return
	}
	err := s.inSandbox(func() error {
		in, err := nl.Open("")
		if err != nil {
			return err
		}
		defer in.Close()
		return in.DelLinksIf(func(l nl.Link) bool { return l.Alias == nl.LANAlias })
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, "swarmnet shim:", err)
	}
}

// checkLease returns the end of a valid lease. If it has expired, checkLease stops the workload and returns the end of
// the grace period. That counts from the expiry, because the managers count so, also if this node was stalled.
func (s *shim) checkLease() (next time.Duration, fenced bool) {
	s.mu.Lock()
	expiry := s.expiry()
	fenced = boottime.Now() >= expiry
	s.rec.Fenced = fenced && !s.rec.Stopping
	sig, grace := ownStop(s.spec.Confinement.Settings, s.rec)
	s.mu.Unlock()
	if !fenced {
		return expiry, false
	}
	next = later(expiry, grace)
	s.stop(sig, next-boottime.Now())
	return next, true
}
