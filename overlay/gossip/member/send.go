package member

import (
	"context"

	"github.com/hashicorp/memberlist"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// senders is the maximum number of messages that are sent over TCP at the same time. A peer that has just gone holds
// one up for seconds.
const senders = 16

// tcpMessage is a message that is sent over TCP.
type tcpMessage struct {
	to  memberlist.Node
	msg []byte
}

type reliable chan tcpMessage

// send sends messages of the speaker. Small messages are sent at once as packets. Others go through a queue, and are
// dropped if it is full. Lost messages are repaired. The caller holds mu, and memberlist may hold its own lock.
func (m *Member) send(outs []gossip.Out) {
	if m.list == nil {
		return
	}
	for _, o := range outs {
		if n := m.seen[o.To]; n != nil && n.alive {
			for _, part := range packets(o.Msg) {
				m.sendTo(n, part)
			}
		}
	}
}

func (m *Member) sendTo(n *node, msg gossip.Message) {
	raw, err := msg.Encode()
	if err != nil {
		m.log.Error("gossip message not sent", "to", n.addr.Name, "err", err)
		return
	}
	if len(raw) <= maxPacket {
		// If the node is given, SendBestEffort does not take memberlist's lock.
		if err := m.list.SendBestEffort(&n.addr, raw); err != nil {
			m.log.Debug("gossip packet not sent", "to", n.addr.Name, "err", err)
		}
		return
	}
	select {
	case m.reliable <- tcpMessage{to: n.addr, msg: raw}:
	default:
		m.log.Debug("gossip message dropped: too many wait", "to", n.addr.Name)
	}
}

func (m *Member) sendReliably(ctx context.Context, list *memberlist.Memberlist) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case p := <-m.reliable:
			if err := list.SendReliable(&p.to, p.msg); err != nil {
				m.log.Debug("gossip message not sent", "to", p.to.Name, "err", err)
			}
		}
	}
}

// greet compares digests with a new member. The caller holds mu.
func (m *Member) greet(id model.NodeID) { m.sendAndTick(m.speaker.Greet(id)) }
