package ca

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"
)

func TestHTTPSIsOnlyForAdmins(t *testing.T) {
	c, manager := newCluster(t)
	for _, kind := range []Kind{KindAdmin, KindManager, KindWorker} {
		for _, life := range []time.Duration{time.Hour, -time.Minute} {
			subject := Subject{Node: manager.NodeID(), Cluster: c.ID, Kind: kind}
			leaf := sign(t, c, manager, subject, life, time.Now()).now.Load().leaf
			err := manager.AdminHTTPS().VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf}})
			if (err == nil) != (kind == KindAdmin && life > 0) {
				t.Errorf("%v for %v: %v", kind, life, err)
			}
		}
	}
}
