package ca

import (
	"crypto/tls"
	"errors"
)

// AdminHTTPS returns the TLS configuration for one HTTPS connection to a manager. The client must have an admin
// certificate of this cluster that has not expired.
func (id *Identity) AdminHTTPS() *tls.Config {
	m := id.now.Load()
	c := m.serverTLS()
	c.ClientAuth, c.NextProtos = tls.RequireAnyClientCert, []string{"http/1.1"}
	c.VerifyConnection = func(s tls.ConnectionState) error {
		p, err := m.client(s)
		if err == nil && (p.Kind != KindAdmin || !p.Expired.IsZero()) {
			err = errors.New("the client has no valid admin certificate: make one with `swarmnet cluster admin-cert`")
		}
		return err
	}
	return c
}

// Client returns the holder of the client's certificate on an HTTPS connection.
func (id *Identity) Client(s tls.ConnectionState) (Peer, error) { return id.now.Load().client(s) }
