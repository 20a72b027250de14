package member

import (
	"context"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Nodes that return from a partition bring the news that healthy nodes are dead. Those refute it, but memberlist
// spreads only some hundred news a second. So in a large cluster, a peer that is no member for memberlist is alive as
// long as it answers our own pings. Older versions do not answer, so memberlist alone decides about them.
//
// A node that runs late does the same in a cluster of any size, and sends more pings. memberlist's awareness only
// lengthens probes: its suspicion timeout also counts time in which the refutation could not be read.
//
// So does every node during a replacement of the keys. A node with older keys accuses those that it cannot read, and
// memberlist does not repeat a refutation that went to such nodes.

const (
	// smallCluster is the most peers with which memberlist alone decides.
	smallCluster = 16
	// A peer is dead after firstPings without an answer if memberlist has called it dead, and otherwise after
	// laterPings. Pings are counted rather than time, because this node may be the slow one.
	firstPings, laterPings = 2, 20
	// answerPause is the time from an answer to the next ping.
	answerPause = 2 * time.Second
	// A dead peer gets a ping after deadPause, and at most deadPerTick of them get one at a time.
	deadPause   = 4 * time.Second
	deadPerTick = 4
	// keysDifferFor is the time after a change of the keys in which accusations from it may still take effect.
	keysDifferFor = 3 * otherKeysFor
)

// absence is the state of a listed peer that is no member for memberlist.
type absence struct {
	pingsLeft int // until a peer that is alive counts as dead; negative during the grace
	nextPing  time.Time
}

// large reports whether the cluster is not small. The caller holds mu.
func (m *Member) large() bool { return len(m.peers) > smallCluster }

// doubtsMemberlist reports whether only unanswered pings make a peer dead. The caller holds mu.
func (m *Member) doubtsMemberlist() bool {
	return m.large() || lag.Grace() > 0 || time.Since(m.keysChanged) < keysDifferFor
}

// noteAbsent notes that a listed peer is no member. If it was alive, it may stay so. The caller holds mu.
func (m *Member) noteAbsent(id model.NodeID) {
	a := &absence{nextPing: time.Now().Add(deadPause)}
	m.absent[id] = a
	wake.Up(m.contact)
	wake.Up(m.pingsNeeded)
	if m.peers[id].Far {
		m.absent[id] = dueFar()
		return
	}
	if m.alive(id) && m.doubtsMemberlist() {
		*a = absence{pingsLeft: firstPings}
		m.sendPing(id, gossip.Message{Ping: true})
	} else if m.alive(id) {
		m.setAlive(id, false)
	}
}

// pingAbsent pings the absent peers until ctx ends.
func (m *Member) pingAbsent(ctx context.Context) error {
	period := m.probeTimeout()
	var tick <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.pingsNeeded:
			if tick == nil {
				tick = time.After(period)
			}
		case <-tick:
			tick = nil
			if m.pingDue(time.Now(), period) {
				tick = time.After(period)
			}
		}
	}
}

// pingDue sends the pings that are due, and gives up the peers without an answer. It reports whether more will be due.
func (m *Member) pingDue(now time.Time, period time.Duration) (more bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	dead, gracePings := 0, int(lag.Grace()/period)
	for id, a := range m.absent {
		alive := m.alive(id)
		switch {
		case now.Before(a.nextPing):
		case m.peers[id].Far:
			m.pingFar(id, a, now)
		case alive && a.pingsLeft+gracePings <= 0:
			a.nextPing = now.Add(deadPause)
			m.setAlive(id, false)
		case alive:
			a.pingsLeft--
			m.sendPing(id, gossip.Message{Ping: true})
		case m.large() && dead < deadPerTick:
			dead, a.nextPing = dead+1, now.Add(deadPause)
			m.sendPing(id, gossip.Message{Ping: true})
		}
		more = more || alive || m.large() || m.peers[id].Far
	}
	return more
}

// takePing answers a ping, or notes an answer.
func (m *Member) takePing(msg gossip.Message) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if msg.Ping && !m.left {
		m.sendPing(msg.From, gossip.Message{Pong: true})
	}
	far := m.peers[msg.From].Far
	if a := m.absent[msg.From]; (msg.Pong || far) && a != nil {
		*a = absence{pingsLeft: laterPings, nextPing: time.Now().Add(answerPause)}
		if far {
			*a = m.heardFar()
		}
		m.seen[msg.From] = &node{alive: m.alive(msg.From), addr: listedNode(m.peers[msg.From])}
		m.setAlive(msg.From, true)
		wake.Up(m.pingsNeeded)
	}
}

// sendPing sends a ping or an answer to a listed peer, whether it is alive or not. The caller holds mu.
func (m *Member) sendPing(to model.NodeID, msg gossip.Message) {
	if p := m.peers[to]; m.list != nil && p.GossipAddr.IsValid() && !p.GossipAddr.Addr().IsUnspecified() {
		msg.From = m.cfg.NodeID
		m.sendTo(&node{addr: listedNode(p)}, msg)
	}
}

func listedNode(p PeerInfo) memberlist.Node {
	return memberlist.Node{Name: string(p.NodeID), Addr: p.GossipAddr.Addr().AsSlice(), Port: p.GossipAddr.Port()}
}
