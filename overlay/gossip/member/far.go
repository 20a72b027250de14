package member

import (
	"math/rand/v2"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// memberlist has the timeouts of a LAN, and probes twice a second. On a slow line it would call healthy nodes dead, and
// a metered one could not afford it. So a far peer is no member. It is absent (see absent.go), and alive as long as it
// answers an occasional ping. The checks of the data path notice its failure sooner if there is traffic.

const (
	// farPausePerPeer makes the traffic of a far node independent of the size of the cluster.
	farPausePerPeer = 4 * time.Second
	// farPings is the number of pings without an answer after which a far peer is dead. They take longer than the
	// longest round trip between two slow lines.
	farPings, farPingPause = 8, time.Second
)

// dueFar returns the state of a far peer that gets a ping at once.
func dueFar() *absence { return &absence{pingsLeft: farPings} }

// followFar checks the far peers that are new, or whose state has changed for the managers. The caller holds mu.
func (m *Member) followFar(peers []PeerInfo) {
	for _, p := range peers {
		old, listed := m.peers[p.NodeID]
		if !listed || old.Far == p.Far && old.Since.Equal(p.Since) {
			continue
		}
		m.peers[p.NodeID] = p
		if m.absent[p.NodeID] != nil && p.Far {
			m.absent[p.NodeID] = dueFar()
		} else if m.absent[p.NodeID] != nil && old.Far {
			m.absent[p.NodeID] = &absence{pingsLeft: laterPings}
		}
		if p.Far || old.Far {
			wake.Up(m.pingsNeeded)
			wake.Up(m.contact)
		}
	}
}

// pingFar pings a far peer whose turn has come, or gives it up. The caller holds mu.
func (m *Member) pingFar(id model.NodeID, a *absence, now time.Time) {
	a.nextPing = now.Add(farPingPause)
	if a.pingsLeft > 0 {
		a.pingsLeft--
	} else {
		a.nextPing = now.Add(deadPause)
		if m.alive(id) {
			m.setAlive(id, false)
		}
	}
	m.sendPing(id, gossip.Message{Ping: true})
}

// heardFar returns the state of a far peer that has just sent a ping or an answer. The pause varies, so that one ping
// serves both ends. The caller holds mu.
func (m *Member) heardFar() absence {
	pause := time.Duration(len(m.peers)) * farPausePerPeer
	return absence{pingsLeft: farPings, nextPing: time.Now().Add(pause + rand.N(pause))}
}
