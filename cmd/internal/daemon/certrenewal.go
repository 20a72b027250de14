package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// clockCheckInterval is the maximum time until runRenewals reads the wall clock again. That clock may jump: at boot, it
// may show 1970.
const clockCheckInterval = time.Minute

// runRenewals renews the node's certificate until ctx ends. A renewal is due after half of the certificate's lifetime,
// and whenever the node has another role, address or root CA than the certificate.
func (m *member) runRenewals(ctx context.Context) error {
	retryDelay := time.Duration(0)
	var lastRenewal time.Time
	for {
		// Take the wanted role from the assignments again, in case of a promotion. Do that only with a worker's
		// certificate: a manager that was removed from the raft group wants one, even if its assignments still lag.
		if m.id.Role() == model.RoleWorker {
			m.followAssignedRole()
		}
		sinceRenewal := time.Duration(-1) // negative until the first renewal
		if !lastRenewal.IsZero() {
			sinceRenewal = time.Since(lastRenewal)
		}
		wait := m.id.RenewIn(time.Now(), sinceRenewal)
		if m.mustRenewNow(sinceRenewal) {
			wait = 0
		}
		onlyCheckClock := wait > clockCheckInterval
		if onlyCheckClock {
			wait = pulse.In(clockCheckInterval) // aligned with the process's other timers
		}
		timer := time.NewTimer(max(wait, retryDelay))
		select {
		case <-ctx.Done():
			timer.Stop()
			return nil
		case <-m.id.NewerRoot():
			timer.Stop()
			continue // mustRenewNow decides
		case <-m.renewalsWake:
			timer.Stop()
			if m.wantedRole() == m.id.Role() { // only a new role skips the retry delay
				continue
			}
		case <-timer.C:
			if onlyCheckClock {
				continue
			}
		}
		if err := m.renewWithRoots(ctx); err != nil && ctx.Err() == nil {
			// A demoted manager is refused a worker's certificate until it has left the raft group.
			isDemoted := m.id.Role() == model.RoleManager && m.wantedRole() == model.RoleWorker
			level := slog.LevelWarn
			if isDemoted && retryDelay < maxDemotionRetryDelay {
				level = slog.LevelDebug
			}
			m.log.Log(ctx, level, "cannot renew the certificate, trying again", "err", err)
			maxDelay := 30 * time.Second
			if m.id.Expired() || m.needsRootRenewal() {
				maxDelay = 2 * time.Second // the node or a rotation waits for it
			}
			retryDelay = min(max(2*retryDelay, 250*time.Millisecond), maxDelay)
			continue
		}
		retryDelay, lastRenewal = 0, time.Now()
		m.followAssignedRole()
		if m.wantedRole() != m.id.Role() {
			retryDelay = 250 * time.Millisecond // the manager that renewed it does not know the new role yet
		}
	}
}

// maxDemotionRetryDelay is the retry delay from which a demotion is overdue. The attempts have then failed for 8 s.
const maxDemotionRetryDelay = 4 * time.Second

// mustRenewNow reports whether the certificate must be renewed regardless of its age. sinceRenewal is the time since
// the last renewal, or negative if there was none.
func (m *member) mustRenewNow(sinceRenewal time.Duration) bool {
	if m.wantedRole() != m.id.Role() || m.needsRootRenewal() {
		return true
	}
	// If a new certificate lacks the address too, asking again at once would loop.
	renewedRecently := sinceRenewal >= 0 && sinceRenewal <= clockCheckInterval
	return m.certLacksAddress() && !renewedRecently
}

// certLacksAddress reports whether the certificate must be renewed because it lacks the address of this node's manager.
// It returns false until that manager is ready, because the manager needs the cluster's state to sign a new one.
func (m *member) certLacksAddress() bool {
	mgr, addr := m.manager.Load(), m.record().Addresses.advertisedHost()
	if mgr == nil || !addr.IsValid() || m.id.ValidFor(addr.String()) {
		return false
	}
	select {
	case <-mgr.Ready():
		return true
	default:
		return false
	}
}

// renewTimeout limits each attempt, so that a manager that hangs does not use up the time of the others. It is meant
// for a LAN, and grows with the round trip.
const renewTimeout = 10 * time.Second

// renewCert renews the certificate once. It tries this node's own manager first, and then the others in turn.
func (m *member) renewCert(ctx context.Context) error {
	attempt := func(renew func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(ctx, renewTimeout+2*handshakeRoundTrips*m.rttMeter.RoundTrip())
		defer cancel()
		return renew(ctx)
	}
	var errs []error
	if mgr := m.manager.Load(); mgr != nil {
		err := attempt(mgr.Renew)
		if err == nil {
			m.afterRenewal()
			return nil
		}
		errs = append(errs, fmt.Errorf("this node's manager: %w", err))
	}
	for _, addr := range m.sessionManagerFirst(m.managerAddrs()) {
		conn, err := m.dial(ctx, addr)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		err = attempt(func(ctx context.Context) error { return ca.Renew(ctx, conn, m.id) })
		conn.Close()
		if err == nil {
			m.afterRenewal()
			return nil
		}
		// An expired certificate allows no session, so the node learns of its removal here.
		if replacedBy, ok := wire.IsRemoved(err, m.id.NodeID()); ok {
			m.reportRemoval(replacedBy)
		}
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
	}
	if len(errs) == 0 {
		return errors.New("no manager is known")
	}
	return errors.Join(errs...)
}

// sessionManagerFirst rotates addrs so that the manager of the node's session comes first, because trying a manager
// that is down costs seconds.
func (m *member) sessionManagerFirst(addrs []string) []string {
	if m.agent == nil {
		return addrs
	}
	if i := slices.Index(addrs, m.agent.Status().Manager); i > 0 {
		return slices.Concat(addrs[i:], addrs[:i])
	}
	return addrs
}

func (m *member) afterRenewal() {
	m.log.Info("certificate renewed", "role", m.id.Role(), "expires", m.id.Expiry())
	m.wakeManager()
}
