package ca

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Every node stores the root with its issuers, so their size is limited.
const (
	maxExternalFile  = 1 << 20  // bytes
	maxExternalChain = 16 << 10 // bytes of PEM
)

// External returns the authority for a user's root or intermediate. certPEM has the key's certificate, and may have
// those of its issuers, in any order. Nodes only trust the key's own certificate. The issuers are for other programs.
func External(certPEM, keyPEM []byte, now time.Time) (model.CA, error) {
	certs, err := parseCerts(certPEM)
	if err != nil {
		return model.CA{}, fmt.Errorf("the CA certificate cannot be read: %w", err)
	}
	key, err := parseSigner(keyPEM)
	if err != nil {
		return model.CA{}, fmt.Errorf("the CA key cannot be read: %w", err)
	}
	// A file may have a certificate and its renewal.
	slices.SortStableFunc(certs, func(a, b *x509.Certificate) int { return b.NotAfter.Compare(a.NotAfter) })
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool {
		k, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && k.Equal(key.Public())
	})
	if i < 0 {
		return model.CA{}, errors.New("the CA key does not belong to the CA certificate")
	}
	out := model.CA{Digest: Digest(certs[i].Raw)}
	if out.RootKey, err = encodeKey(key); err != nil {
		return model.CA{}, err
	}
	for _, c := range withIssuers(certs[i], certs) {
		out.RootCert = append(out.RootCert, encodeCert(c.Raw)...)
	}
	if err := checkExternal(out, certs[i], now); err != nil {
		return model.CA{}, fmt.Errorf("the CA certificate %q cannot be used: %w", certs[i].Subject, err)
	}
	return out, nil
}

// withIssuers returns cert, its issuer, and so on, as far as they are among all.
func withIssuers(cert *x509.Certificate, all []*x509.Certificate) (chain []*x509.Certificate) {
	for {
		chain = append(chain, cert)
		i := slices.IndexFunc(all, func(c *x509.Certificate) bool {
			return bytes.Equal(cert.RawIssuer, c.RawSubject) && cert.CheckSignatureFrom(c) == nil
		})
		if i < 0 || slices.ContainsFunc(chain, all[i].Equal) {
			return chain
		}
		cert = all[i]
	}
}

// checkExternal returns an error unless nodes would accept all certificates that the authority signs. c is its root.
func checkExternal(authority model.CA, c *x509.Certificate, now time.Time) error {
	switch k := c.PublicKey.(type) {
	case *rsa.PublicKey:
		if bits := k.N.BitLen(); bits < 2048 || bits > 8192 { // crypto/tls refuses larger ones
			return fmt.Errorf("its RSA key has %d bits: expected 2048 to 8192", bits)
		}
	case *ecdsa.PublicKey:
		if k.Params().BitSize < 256 {
			return fmt.Errorf("its curve is %s: expected P-256, P-384 or P-521", k.Params().Name)
		}
	}
	switch {
	case !c.IsCA:
		return errors.New("it lacks the basic constraint CA:TRUE")
	case c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0:
		return errors.New("its key usage lacks keyCertSign")
	case now.After(c.NotAfter):
		return fmt.Errorf("it expired at %s", c.NotAfter.UTC().Format(time.RFC3339))
	case now.Add(time.Minute).Before(c.NotBefore):
		return fmt.Errorf("it is not valid before %s: check the clock", c.NotBefore.UTC().Format(time.RFC3339))
	case len(c.PermittedDNSDomains)+len(c.ExcludedDNSDomains)+len(c.PermittedIPRanges)+len(c.ExcludedIPRanges) > 0:
		return errors.New("it has name constraints, which could lock out a manager with another name or address")
	case len(authority.RootCert) > maxExternalChain:
		return fmt.Errorf("with its issuers, it is larger than %d KiB", maxExternalChain>>10)
	}
	trial, _, err := FirstManager(model.Cluster{ID: "trial", CA: authority}, "", model.AvailabilityActive, now)
	if err != nil {
		return err
	}
	for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if err := verify(trial.now.Load().leaf, c, use, ""); err != nil {
			return fmt.Errorf("it must sign for TLS servers and clients: %w", err)
		}
	}
	return nil
}

// pemBlocks returns the blocks whose type ends with kind; at least one. It accepts indented lines, and files that were
// joined without a line end.
func pemBlocks(text []byte, kind string) (found []*pem.Block, err error) {
	if len(text) > maxExternalFile {
		return nil, fmt.Errorf("it is larger than %d MiB", maxExternalFile>>20)
	}
	const begin = "-----BEGIN "
	for i, part := range strings.Split(string(text), begin)[1:] {
		var clean []byte
		for line := range strings.Lines(begin + part) {
			clean = append(append(clean, strings.TrimSpace(line)...), '\n')
		}
		block, _ := pem.Decode(clean)
		if block == nil {
			return nil, fmt.Errorf("PEM block %d is cut short or damaged", i+1)
		}
		if strings.HasSuffix(block.Type, kind) {
			found = append(found, block)
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("it holds no PEM %s", strings.ToLower(kind))
	}
	return found, nil
}

func parseCerts(text []byte) (certs []*x509.Certificate, err error) {
	blocks, err := pemBlocks(text, pemCertificate)
	for _, b := range blocks {
		c, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, c)
	}
	return certs, err
}

// parseSigner parses a private key in the form of PKCS #8, PKCS #1 or SEC 1.
func parseSigner(text []byte) (crypto.Signer, error) {
	blocks, err := pemBlocks(text, pemKey)
	if err != nil {
		return nil, err
	}
	var key any
	switch b := blocks[0]; {
	case len(blocks) > 1:
		return nil, fmt.Errorf("it holds %d keys: expected one", len(blocks))
	case b.Type == "ENCRYPTED "+pemKey || b.Headers["DEK-Info"] != "":
		return nil, errors.New("it is encrypted: decrypt it with `openssl pkey -in FILE`")
	case b.Type == "RSA "+pemKey:
		key, err = x509.ParsePKCS1PrivateKey(b.Bytes)
	case b.Type == "EC "+pemKey:
		key, err = x509.ParseECPrivateKey(b.Bytes)
	default:
		key, err = x509.ParsePKCS8PrivateKey(b.Bytes)
	}
	signer, ok := key.(crypto.Signer)
	if err != nil || !ok {
		return nil, errors.New("it is damaged, or of another type than RSA, Ed25519 and ECDSA on a NIST curve")
	}
	return signer, nil
}
