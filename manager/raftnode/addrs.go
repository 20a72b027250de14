package raftnode

import pb "go.etcd.io/raft/v3/raftpb"

// addrs holds addresses that the members table does not contain yet. A member that starts with a new address announces
// it in its messages. The others can thus reach it before the table is updated. The update itself needs a majority, and
// possibly this member.
type addrs struct {
	joined    map[uint64]Peer          // from the leader when this node joined, for members that are not in the table
	found     map[uint64]foundAddr     // by Found: addresses from users, agents and other members
	announced map[uint64]announcedAddr // by Learn: addresses that members announced themselves
}

// announcedAddr is an address that a member announced, with the tick at which it did.
type announcedAddr struct {
	Peer
	since uint64
}

// foundAddr is an address from Found. tried is set once a message was sent there.
type foundAddr struct {
	Peer
	tried bool
}

func newAddrs(joined []Peer) addrs {
	a := addrs{joined: map[uint64]Peer{}, found: map[uint64]foundAddr{}, announced: map[uint64]announcedAddr{}}
	for _, p := range joined {
		a.joined[p.ID] = p
	}
	return a
}

// forgetAddr drops known addresses of a member whose entry in the table has changed. It keeps an address that the
// member announced recently, because the log entry may be older: a node that was away applies old entries. A member
// announces its address only when it opens a stream.
func (c *core) forgetAddr(id uint64) {
	if s, ok := c.addrs.announced[id]; ok && !c.active(id) && c.ticks-s.since > uint64(c.cfg.ElectionTicks) {
		delete(c.addrs.announced, id)
	}
	delete(c.addrs.found, id)
}

// peer returns a member with its current address. An address that the member has announced itself takes precedence over
// the one in the table.
func (c *core) peer(id uint64) (Peer, bool) {
	m, ok := c.members.byID[id]
	if s, heard := c.addrs.announced[id]; heard && (!ok || s.NodeID == m.NodeID) {
		return s.Peer, true
	}
	if p, found := c.addrs.found[id]; found && ok && p.NodeID == m.NodeID {
		return p.Peer, true
	}
	if ok && m.Addr != "" {
		return m.Peer, true
	}
	p, ok := c.addrs.joined[id]
	return p, ok
}

// recipient is peer for a message that is about to be sent.
func (c *core) recipient(id uint64) (Peer, bool) {
	p, ok := c.peer(id)
	if c.addrs.found[id].Peer == p && ok {
		c.addrs.found[id] = foundAddr{p, true}
	}
	return p, ok
}

// lostAt forgets the address at which a member was found if messages were lost there. That address may be outdated, and
// would hide the one in the table for ever.
func (c *core) lostAt(id uint64) {
	if c.addrs.found[id].tried {
		delete(c.addrs.found, id)
	}
}

// tellAddrs proposes an update of the members table if the address of a member has changed. This is the node's own
// address, or one that another member announced and that the leader may not know. It proposes one change at a time,
// because raft accepts no more.
func (c *core) tellAddrs() {
	if c.leaderID == 0 || c.removed || c.cfg.Addr == "" {
		return
	}
	for _, p := range c.proposals.pending {
		if p.typ != pb.EntryNormal {
			return
		}
	}
	for _, m := range c.members.sorted() {
		to := m.Peer
		if s, ok := c.addrs.announced[m.ID]; ok && s.NodeID == m.NodeID && c.ticks-s.since > uint64(c.cfg.ElectionTicks) {
			to.Addr = s.Addr
		}
		if m.ID == c.cfg.ID {
			to.Addr = c.cfg.Addr
		}
		if to == m.Peer {
			continue
		}
		if p, err := newChange(pb.ConfChangeUpdateNode, to); err == nil {
			c.proposals.add(p)
		}
		return
	}
}

// Learn records the address that a member has announced.
func (n *Node) Learn(p Peer) {
	_ = n.with(func(c *core) error {
		if p.ID == c.cfg.ID || p.Addr == "" {
			return nil
		}
		if was, ok := c.addrs.announced[p.ID]; !ok || was.Peer != p {
			c.addrs.announced[p.ID] = announcedAddr{Peer: p, since: c.ticks}
			delete(c.addrs.found, p.ID)
		}
		return nil
	})
}

// Found records the address at which a node was found. This may differ from the address that the node announces. It
// holds until a message is lost there, so callers repeat it. Found reports whether the node is another member.
func (n *Node) Found(nodeID, addr string) (member bool) {
	_ = n.with(func(c *core) error {
		member = c.foundAt(nodeID, addr)
		return nil
	})
	return member
}

func (c *core) foundAt(nodeID, addr string) (member bool) {
	for _, m := range c.members.byID {
		if m.NodeID == nodeID && m.ID != c.cfg.ID {
			c.addrs.found[m.ID] = foundAddr{Peer: Peer{ID: m.ID, NodeID: nodeID, Addr: addr}}
			if s, ok := c.addrs.announced[m.ID]; ok && s.Addr != addr && !c.active(m.ID) {
				delete(c.addrs.announced, m.ID) // the member has moved since it announced that one
			}
			member = true
		}
	}
	return member
}
