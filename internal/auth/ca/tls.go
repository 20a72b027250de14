package ca

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"github.com/swarmnet/swarmnet/model"
)

// serverTLS returns the TLS configuration of a manager's listener. It accepts clients without a certificate, because
// they may want to join. A certificate must be from this cluster, but may have expired. Package rpcauth then authorises
// each call.
func (id *Identity) serverTLS() *tls.Config {
	c := id.now.Load().serverTLS()
	c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return id.now.Load().serverTLS(), nil }
	return c
}

func (m *material) serverTLS() *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{m.tls},
		ClientAuth:   tls.RequestClientCert, // VerifyConnection checks it
		ClientCAs:    m.pool,
		NextProtos:   []string{"h2"},
		VerifyConnection: func(s tls.ConnectionState) error {
			_, err := m.client(s)
			return err
		},
		// A resumed session would use an old verification of the certificate.
		SessionTicketsDisabled: true,
	}
}

// ClientTLS returns the TLS configuration for connections to a manager of the cluster.
func (id *Identity) ClientTLS() *tls.Config { return id.clientTLS(nil) }

// clientTLS returns the same as ClientTLS, but accepts expired certificates of the managers for which spare returns
// true.
func (id *Identity) clientTLS(spare func(model.NodeID) bool) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		ServerName: ServerName(id.ClusterID()),
		// VerifyConnection checks the certificate, because crypto/tls cannot accept expired ones.
		InsecureSkipVerify: true,
		VerifyConnection:   func(s tls.ConnectionState) error { return id.now.Load().server(s, spare) },
		NextProtos:         []string{"h2"},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			c := id.now.Load().tls
			return &c, nil
		},
	}
}

// ManagerAt returns the id of the cluster's manager at an address (HOST:PORT). See MemberDialOptions for spare.
func (id *Identity) ManagerAt(ctx context.Context, addr string, spare func(model.NodeID) bool) (model.NodeID, error) {
	conn, err := (&tls.Dialer{Config: id.clientTLS(spare)}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	s, err := subjectOf(conn.(*tls.Conn).ConnectionState().PeerCertificates[0])
	return s.Node, err
}

// DialOption returns the credentials for gRPC connections of this node to managers of its cluster.
func (id *Identity) DialOption() grpc.DialOption {
	return grpc.WithTransportCredentials(credentials.NewTLS(id.ClientTLS()))
}

// maxMessage is the maximum size of a message. An assignment set is one message, with a copy of the spec for each task.
// For a thousand tasks of a large service on one node, it has 128 MiB.
const maxMessage = 1 << 30 // octets

// DialOptions returns the options for a connection to a manager: the node's identity, a message size for whole
// assignment sets, and keepalives. If the other host vanishes, a stream with heartbeats breaks after about 3 s. The
// reason is that gRPC also uses the keepalive timeout as TCP_USER_TIMEOUT, the kernel's limit for unacknowledged data.
func (id *Identity) DialOptions() []grpc.DialOption { return id.MemberDialOptions(nil) }

// MemberDialOptions returns DialOptions for calls between managers. They accept expired certificates of the nodes for
// which spare returns true. These nodes must be members of the raft group.
func (id *Identity) MemberDialOptions(spare func(model.NodeID) bool) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithTransportCredentials(credentials.NewTLS(id.clientTLS(spare))),
		grpc.WithNoProxy(), // HTTPS_PROXY is meant for the internet, and nodes must reach each other directly
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 3 * time.Second, PermitWithoutStream: true}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
		grpc.WithStaticStreamWindowSize(streamWindow), grpc.WithStaticConnWindowSize(connWindow),
	}
}

// These are the flow control windows in octets. With automatic windows, gRPC sends a ping for each message on a stream
// with little traffic. A heartbeat would then take three packets in each direction, and wake both sides three times.
const (
	streamWindow = 1 << 20
	connWindow   = 4 << 20
)

// ServerOptions returns the options of a gRPC server with the node's identity.
func (id *Identity) ServerOptions() []grpc.ServerOption {
	return append(limitAnonymous(serverCreds{credentials.NewTLS(id.serverTLS()), id}),
		grpc.StaticStreamWindowSize(streamWindow), grpc.StaticConnWindowSize(connWindow))
}

// pinnedTLS returns the TLS configuration of a joining node. It only trusts managers whose root certificate has the
// digest. refused is called with the reason if a server is not trusted, because gRPC only keeps the reason's text.
func pinnedTLS(digest string, refused func(error)) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{"h2"},
		// verifyPinned checks the chain against the digest, because the joining node has no root certificate yet.
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			err := verifyPinned(s.PeerCertificates, digest)
			if err != nil {
				refused(err)
			}
			return err
		},
	}
}

// errWrongRoot means that a server is not in the token's cluster.
var errWrongRoot = errors.New("its root certificate is not the one that the join token names: " +
	"check the address, and take a token of that cluster; a rotation of the root replaces the tokens")

func verifyPinned(chain []*x509.Certificate, digest string) error {
	if len(chain) == 0 {
		return errors.New("it shows no certificate")
	}
	var root *x509.Certificate
	for _, c := range chain[1:] {
		if Digest(c.Raw) == digest {
			root = c
		}
	}
	if root == nil {
		return errWrongRoot
	}
	if err := verify(chain[0], root, x509.ExtKeyUsageServerAuth, ""); err != nil {
		return fmt.Errorf("its certificate is not valid: %w", err)
	}
	p, err := peerOf(chain[0], time.Now())
	switch {
	case err != nil || p.Kind != KindManager:
		return errors.New("it is not a manager")
	case !p.Expired.IsZero():
		return fmt.Errorf("its certificate ran out at %s: check the clocks of both hosts", p.Expired.UTC().Format(time.RFC3339))
	}
	return nil
}
