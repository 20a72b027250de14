package member

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

const (
	contactsAtOnce  = 3
	contactMinDelay = 250 * time.Millisecond
	contactMaxDelay = 2 * time.Second
	// contactsEach is about the number of nodes in a large cluster that contact one absent peer in a round.
	contactsEach = 8
)

// attempt has the time of the next contact with a peer.
type attempt struct {
	next  time.Time
	delay time.Duration
}

// rejoin contacts the peers that the managers list and that are not members, so that separated parts of the cluster
// merge. It contacts a few at a time, and each at most every two seconds. It is needed because memberlist forgets
// dead members after a while. If all peers are members, rejoin sleeps.
func (m *Member) rejoin(ctx context.Context, list *memberlist.Memberlist) error {
	attempts := map[model.NodeID]attempt{}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.contact:
		case <-timer.C:
		}
		m.contactSome(ctx, list, attempts)
		if !wake.Sleep(ctx, m.contactPause()) {
			return nil
		}
		if wait, some := m.untilContact(attempts, time.Now()); some {
			timer.Reset(wait + rand.N(contactMinDelay))
		} else {
			timer.Stop()
		}
	}
}

// contactPause returns the least time between two rounds. A contact exchanges the lists of all members, so it is
// costly in a large cluster.
func (m *Member) contactPause() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.large() {
		return 0
	}
	return contactMinDelay + rand.N(2*contactMinDelay)
}

// untilContact returns the time until the next contact. some is false if all peers are members. Then rejoin waits for
// the channel contact.
func (m *Member) untilContact(attempts map[model.NodeID]attempt, now time.Time) (wait time.Duration, some bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	wait = contactMaxDelay
	for id := range m.absent {
		if p := m.peers[id]; p.GossipAddr.IsValid() && !p.Far {
			wait, some = min(wait, attempts[id].next.Sub(now)), true
		}
	}
	return max(wait, contactMinDelay), some
}

func (m *Member) contactSome(ctx context.Context, list *memberlist.Memberlist, attempts map[model.NodeID]attempt) {
	var wg sync.WaitGroup
	for _, p := range m.peersToContact(attempts, time.Now()) {
		wg.Go(func() {
			if ctx.Err() != nil {
				return
			}
			if _, err := list.Join([]string{string(p.NodeID) + "/" + p.GossipAddr.String()}); err != nil {
				m.log.Debug("gossip peer not reached", "peer", p.NodeID, "addr", p.GossipAddr, "err", err)
			}
		})
	}
	wg.Wait()
}

// peersToContact returns the peers to contact now, and updates attempts.
func (m *Member) peersToContact(attempts map[model.NodeID]attempt, now time.Time) []PeerInfo {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range attempts {
		if m.absent[id] == nil {
			delete(attempts, id)
		}
	}
	var due []PeerInfo
	for id := range m.absent {
		if p := m.peers[id]; p.GossipAddr.IsValid() && !p.Far && !attempts[id].next.After(now) {
			due = append(due, p)
		}
	}
	rand.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
	most := contactsAtOnce
	if m.large() {
		if rand.N(len(m.peers)) >= contactsEach*len(due) { // otherwise all nodes would come to one that returns
			return nil
		}
		if i := slices.IndexFunc(due, func(p PeerInfo) bool { return m.alive(p.NodeID) }); i >= 0 {
			due = due[i:] // it answers pings, so the contact will not hang
		}
		if len(m.absent) < len(m.peers) { // a node without any member tries several
			most = 1
		}
	}
	due = due[:min(len(due), most)]
	for _, p := range due {
		d := min(max(2*attempts[p.NodeID].delay, contactMinDelay), contactMaxDelay)
		attempts[p.NodeID] = attempt{next: now.Add(d), delay: d}
	}
	return due
}

func (m *Member) alive(id model.NodeID) bool {
	n := m.seen[id]
	return n != nil && n.alive
}
