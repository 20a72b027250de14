package member

import (
	"errors"
	"net"
	"net/netip"
	"os"

	"github.com/hashicorp/memberlist"

	"github.com/swarmnet/swarmnet/model"
)

// Ping sends one probe of memberlist to a node over UDP, and waits for the answer as long as memberlist does.
func (m *Member) Ping(id model.NodeID, addr netip.AddrPort) error {
	m.mu.Lock()
	list := m.list
	m.mu.Unlock()
	if list == nil {
		return errors.New("the sender cannot listen on its own gossip port")
	}
	_, err := list.Ping(string(id), net.UDPAddrFromAddrPort(addr))
	if errors.As(err, new(memberlist.NoPingResponseError)) {
		return os.ErrDeadlineExceeded
	}
	return err
}
