package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

const (
	etcdClientPort = 2379
	etcdPeerPort   = 2380
)

// startEtcd starts a member of etcd on each manager, with its data in dir, beside the certificate that all share.
func (l *lab) startEtcd(ctx context.Context, dir string) (stop func(), err error) {
	binary, err := filepath.Abs(etcdBinary)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(binary); err != nil {
		return nil, fmt.Errorf("etcd is not built (%w): run `make %s`", err, etcdBinary)
	}
	if err := etcdCertificate(dir); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var members []*exec.Cmd
	stop = func() {
		cancel()
		for _, m := range members {
			m.Wait() //nolint:errcheck // it is killed
		}
	}
	cert, key, root := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), filepath.Join(dir, "ca.pem")
	for i, node := range managers {
		client, peer := "https://"+nodesAt(etcdClientPort)[i], "https://"+nodesAt(etcdPeerPort)[i]
		log, err := os.Create(filepath.Join(dir, node+".log"))
		if err != nil {
			stop()
			return nil, err
		}
		defer log.Close()
		m := exec.CommandContext(ctx, l.swarmnet, "lab", "exec", "--name", l.name, node, "--", binary, "--name", node,
			"--data-dir", filepath.Join(dir, node), "--log-level", "error",
			"--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
			"--initial-cluster", etcdCluster(etcdPeerPort),
			"--client-cert-auth", "--cert-file", cert, "--key-file", key, "--trusted-ca-file", root,
			"--peer-client-cert-auth", "--peer-cert-file", cert, "--peer-key-file", key, "--peer-trusted-ca-file", root)
		m.Stdout, m.Stderr, m.WaitDelay = log, log, 5*time.Second
		if err := m.Start(); err != nil {
			stop()
			return nil, err
		}
		members = append(members, m)
	}
	return stop, nil
}

// etcdCertificate writes a certificate that is its own root, for all members and clients.
func etcdCertificate(dir string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "etcd"}, NotAfter: time.Now().Add(24 * time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, addr := range nodesAt(etcdClientPort) {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return err
		}
		c.IPAddresses = append(c.IPAddresses, net.ParseIP(host))
	}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		return err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	for name, b := range map[string][]byte{
		"cert.pem": cert, "ca.pem": cert, "key.pem": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			return err
		}
	}
	return nil
}
