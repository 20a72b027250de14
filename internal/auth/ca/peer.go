package ca

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/swarmnet/swarmnet/model"
)

// Peer is the caller of an RPC.
type Peer struct {
	Subject
	Serial  string       // serial number of its certificate, in hex
	Issued  time.Time    // time when its certificate was signed
	Expired time.Time    // expiry of its certificate if that was over when the connection began; else zero
	Root    string       // digest of the root that has signed its certificate
	Retired bool         // its certificate is from a root that was replaced; Expired is then set, too
	Local   bool         // over the local socket
	Until   time.Time    // expiry of its certificate
	From    string       // its IP address, or its user on the local socket
	Access  SocketAccess // rights of its local socket
}

// SocketAccess is the level of rights that a local socket gives.
type SocketAccess int

// These are the levels of SocketAccess.
const (
	SocketFull     SocketAccess = iota // the role admin
	SocketReadOnly                     // the role read-only
	SocketObserver                     // the role read-only, and also logs, variables and configs
)

// serverCreds are TLS credentials that add the caller to the connection. crypto/tls has no verified chains, because
// VerifyConnection checks the certificate.
type serverCreds struct {
	credentials.TransportCredentials
	id *Identity
}

// AuthInfo is the information of gRPC about the caller of a connection.
type AuthInfo struct {
	credentials.TLSInfo
	Peer Peer
	conn net.Conn
}

// Conn returns the TCP connection, for its socket options. It is nil for other callers.
func (a AuthInfo) Conn() net.Conn { return a.conn }

func (c serverCreds) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	t, ok := info.(credentials.TLSInfo)
	if !ok {
		conn.Close()
		return nil, nil, fmt.Errorf("the connection has %T instead of TLS", info)
	}
	a, err := c.id.accept(conn, t.State)
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	p := a.peer
	p.From, _, _ = net.SplitHostPort(raw.RemoteAddr().String())
	return a, AuthInfo{TLSInfo: t, Peer: p}, nil
}

func (c serverCreds) Clone() credentials.TransportCredentials {
	return serverCreds{c.TransportCredentials.Clone(), c.id}
}

// Actor returns the caller's name for events.
func (p Peer) Actor() string {
	switch {
	case p.Local:
		return "local"
	case p.Kind == KindAdmin:
		return "admin:" + string(p.Node)
	case p.Kind == KindNone:
		return "anonymous"
	}
	return "node:" + string(p.Node)
}

// AdminCert returns the id of the caller's admin certificate, or "" if it has used none.
func (p Peer) AdminCert() string {
	if p.Kind != KindAdmin || p.Local {
		return ""
	}
	return cmp.Or(p.Record, model.UnlistedCert)
}

// IsNode reports whether the caller is a node with a certificate.
func (p Peer) IsNode() bool { return p.Kind == KindWorker || p.Kind == KindManager }

// PeerFromContext returns the caller of an RPC. Over a unix socket, this is the local admin, because the socket's file
// permissions control access. Over TLS, it is the holder of the verified certificate, or KindNone without a
// certificate. An error means that the connection is of neither kind.
func PeerFromContext(ctx context.Context) (Peer, error) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return Peer{}, errors.New("the call has no peer")
	}
	if info, ok := p.AuthInfo.(AuthInfo); ok {
		return info.Peer, nil
	}
	if p.AuthInfo == nil && p.Addr != nil && p.Addr.Network() == "unix" {
		return Peer{Subject: Subject{Kind: KindAdmin}, Local: true}, nil
	}
	return Peer{}, errors.New("the connection is not TLS")
}
