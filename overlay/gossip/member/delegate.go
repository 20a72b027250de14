package member

import (
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// memberlistConfig returns the configuration of memberlist, including its failure detection. By default, a member
// probes every 500 ms, and the suspicion timeout is 3 probe intervals (1.5 s, or twice that without a confirmation).
// memberlist waits for SuspicionMult-2 confirmations, so a lower value would trust a single member. Until the timeout,
// a suspected node can refute, over UDP or TCP, directly or through four others. If a member itself is too slow for its
// probes, it notices this (awareness) and waits up to four times as long for others.
func (m *Member) memberlistConfig() *memberlist.Config {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := memberlist.DefaultLANConfig()
	c.Name = string(m.cfg.NodeID)
	c.BindAddr, c.BindPort = m.cfg.BindAddr.Addr().String(), int(m.cfg.BindAddr.Port())
	if a := m.cfg.Advertise; !a.Addr().IsUnspecified() {
		c.AdvertiseAddr, c.AdvertisePort = a.Addr().String(), int(a.Port())
	}
	c.Label = string(m.set.ClusterID)
	c.Keyring = m.keyring

	c.ProbeInterval, c.ProbeTimeout, c.IndirectChecks = m.cfg.ProbeInterval, m.probeTimeout(), 4
	c.SuspicionMult, c.SuspicionMaxTimeoutMult, c.AwarenessMaxMultiplier = 3, 2, 4
	c.GossipInterval, c.GossipNodes, c.GossipToTheDeadTime = pulse.Period/2, 4, time.Minute
	c.PushPullInterval = 30 * m.cfg.ProbeInterval
	c.TCPTimeout = 4 * m.cfg.ProbeInterval
	c.DeadNodeReclaimTime = time.Second // a node may return with another address
	c.EnableCompression = false
	c.HandoffQueueDepth = 4096
	c.UDPBufferSize = 1232 // packets of memberlist itself; see maxPacket

	d := &delegate{m: m}
	c.Delegate, c.Events, c.Alive = d, d, d
	c.Logger = log.New(logWriter{m}, "", 0)
	return c
}

// probeTimeout returns the time that a peer has for its answer to a ping.
func (m *Member) probeTimeout() time.Duration { return m.cfg.ProbeInterval * 2 / 5 }

// create starts memberlist, which then listens.
func (m *Member) create() (*memberlist.Memberlist, error) {
	c := m.memberlistConfig()
	t, err := m.listenOn(c)
	if err != nil {
		return nil, err
	}
	m.streams = &streamSorter{Transport: t, sorted: make(chan net.Conn)}
	c.Transport = m.streams
	pulse.Join() // its probes cause most wake-ups of an idle node
	list, err := memberlist.Create(c)
	if err != nil {
		return nil, errors.Join(err, t.Shutdown())
	}
	return list, nil
}

// delegate has the callbacks of memberlist. memberlist holds its lock while it calls them, so they must not call
// memberlist.
type delegate struct{ m *Member }

func (d *delegate) NodeMeta(int) []byte             { return nil }
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d *delegate) LocalState(bool) []byte          { return nil }
func (d *delegate) MergeRemoteState([]byte, bool)   {}

// NotifyMsg receives one of our messages. If the inbox is full, the message is dropped, and repair replaces it.
func (d *delegate) NotifyMsg(raw []byte) {
	msg, err := gossip.DecodeMessage(raw)
	if err != nil {
		d.m.log.Debug("gossip message dropped", "err", err)
		return
	}
	if msg.Ping || msg.Pong {
		d.m.takePing(msg)
		return
	}
	select {
	case d.m.inbox <- msg:
	default:
		d.m.log.Debug("gossip message dropped: too many wait", "from", msg.From)
	}
}

// NotifyAlive only accepts nodes that the managers list, at the address that they list.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	m := d.m
	id := model.NodeID(n.Name)
	if id == m.cfg.NodeID {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p, ok := m.peers[id]
	if !ok {
		return fmt.Errorf("%s is no node that the managers named", id)
	}
	if p.Far {
		return fmt.Errorf("%s is too far away for a member", id)
	}
	if at := nodeAddr(n); p.GossipAddr.IsValid() && !p.GossipAddr.Addr().IsUnspecified() && at != p.GossipAddr {
		return fmt.Errorf("%s is not at %s but at %s, as the managers say", id, at, p.GossipAddr)
	}
	return nil
}

func nodeAddr(n *memberlist.Node) netip.AddrPort {
	ip, _ := netip.AddrFromSlice(n.Addr)
	return netip.AddrPortFrom(ip.Unmap(), n.Port)
}

func (d *delegate) NotifyJoin(n *memberlist.Node)   { d.m.noteMember(n, true) }
func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.m.noteMember(n, true) }
func (d *delegate) NotifyLeave(n *memberlist.Node)  { d.m.noteMember(n, false) }

func (m *Member) noteMember(n *memberlist.Node, member bool) {
	id := model.NodeID(n.Name)
	if id == m.cfg.NodeID {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.seen[id] = &node{member: member, alive: m.alive(id), addr: *n}
	if _, listed := m.peers[id]; listed && !member {
		m.noteAbsent(id)
		return
	}
	delete(m.absent, id)
	m.setAlive(id, member)
}

// setAlive changes the liveness of a node that has been seen. The caller holds mu.
func (m *Member) setAlive(id model.NodeID, alive bool) {
	n := m.seen[id]
	if n.alive == alive {
		return
	}
	n.alive = alive
	_, listed := m.peers[id]
	m.speaker.SetPeer(id, alive && listed)
	if alive {
		m.log.Info("gossip member joined", "peer", id, "addr", nodeAddr(&n.addr))
		m.greet(id)
	} else {
		m.log.Info("gossip member lost", "peer", id, "addr", nodeAddr(&n.addr))
	}
	wake.Up(m.contact)
	m.invalidateNodes()
}

// logWriter passes on memberlist's log at debug level, because memberlist reports every lost packet as an error. We
// log joins and losses ourselves.
type logWriter struct{ m *Member }

func (w logWriter) Write(p []byte) (int, error) {
	line := strings.TrimSpace(string(p))
	w.m.log.Debug(line)
	w.m.noteUnreadable(line)
	return len(p), nil
}
