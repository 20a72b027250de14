package ca

import (
	"crypto/tls"
	"net"
)

// accepted is an open connection to the server of an identity. A certificate is only checked in the handshake, so the
// identity keeps these connections for CloseRetired.
type accepted struct {
	net.Conn
	id    *Identity
	state tls.ConnectionState
	peer  Peer
}

func (c *accepted) Close() error {
	c.id.accepted.Delete(c)
	return c.Conn.Close()
}

// accept identifies the client of a connection, and keeps the connection until it is closed.
func (id *Identity) accept(conn net.Conn, state tls.ConnectionState) (*accepted, error) {
	for {
		m := id.now.Load()
		p, err := m.client(state)
		if err != nil {
			return nil, err
		}
		c := &accepted{conn, id, state, p}
		id.accepted.Store(c, nil)
		if id.now.Load() == m { // otherwise CloseRetired may have missed it
			return c, nil
		}
		id.accepted.Delete(c)
	}
}

// CloseRetired closes the connections of clients whose root has become invalid since their handshake, unless keep
// returns true.
func (id *Identity) CloseRetired(keep func(Peer) bool) {
	for key := range id.accepted.Range {
		c := key.(*accepted)
		if c.peer.Retired || keep(c.peer) {
			continue
		}
		if p, err := id.now.Load().client(c.state); err != nil || p.Retired {
			go c.Close() // TLS first sends an alert, which may block for five seconds
		}
	}
}
