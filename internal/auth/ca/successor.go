package ca

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/swarmnet/swarmnet/model"
)

// SignEpoch signs the cluster's epoch with its root key. Managers of an earlier epoch only trust that signature.
func SignEpoch(c model.Cluster) ([]byte, error) {
	root, err := OpenRoot(c.CA)
	if err != nil {
		return nil, err
	}
	_, hash := epochAlgorithm(root.cert)
	return crypto.SignMessage(root.key, rand.Reader, epochMessage(c.ID, c.Epoch), hash)
}

// VerifyEpoch checks that the root key of the node's cluster has signed an epoch. cross are the signer's CrossCerts,
// because its root may be newer than the node's.
func (id *Identity) VerifyEpoch(epoch uint64, signature []byte, cross ...[]byte) error {
	m := id.now.Load()
	certs, err := x509.ParseCertificates(bytes.Join(cross, nil))
	if err != nil {
		return fmt.Errorf("the cross certificates cannot be read: %w", err)
	}
	for _, signer := range append(m.valid(), followCross(m.subject.Cluster, m.root, certs)) {
		algorithm, _ := epochAlgorithm(signer)
		if signer.CheckSignature(algorithm, epochMessage(m.subject.Cluster, epoch), signature) == nil {
			return nil
		}
	}
	return errors.New("the cluster's root key has not signed the epoch")
}

func epochAlgorithm(signer *x509.Certificate) (x509.SignatureAlgorithm, crypto.Hash) {
	switch signer.PublicKeyAlgorithm {
	case x509.RSA:
		return x509.SHA256WithRSA, crypto.SHA256
	case x509.Ed25519:
		return x509.PureEd25519, 0
	}
	return x509.ECDSAWithSHA256, crypto.SHA256
}

func epochMessage(cluster model.ClusterID, epoch uint64) []byte {
	return fmt.Appendf(nil, "swarmnet epoch of cluster %s: %d", cluster, epoch)
}
