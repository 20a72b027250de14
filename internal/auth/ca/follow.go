package ca

import (
	"context"
	"crypto/tls"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// tokenTLS returns the configuration for a connection to a manager of this node's cluster with the root of a token.
func (id *Identity) tokenTLS(t Token) *tls.Config {
	c := id.ClientTLS()
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if err := verifyPinned(s.PeerCertificates, t.Digest); err != nil {
			return err
		}
		return s.PeerCertificates[0].VerifyHostname(ServerName(id.ClusterID()))
	}
	return c
}

// OwnsToken reports whether a join token is for this node's cluster. If the token names another root than the node's,
// it asks the managers at remotes. The node may have missed a rotation, or they may be restored from before one.
func (id *Identity) OwnsToken(ctx context.Context, t Token, remotes []string) bool {
	if t.Digest == id.RootDigest() {
		return true
	}
	for _, addr := range remotes {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		conn, err := (&tls.Dialer{Config: id.tokenTLS(t)}).DialContext(ctx, "tcp", addr)
		cancel()
		if err == nil {
			conn.Close()
			return true
		}
	}
	return false
}

// DialByToken connects to a manager of this node's cluster. It trusts the token's root instead of the node's.
func (id *Identity) DialByToken(t Token, addr string) (*grpc.ClientConn, error) {
	creds := credentials.NewTLS(id.tokenTLS(t))
	return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(creds), grpc.WithNoProxy())
}
