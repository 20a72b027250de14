package ca

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"
)

// RootInfo describes a root certificate for users.
type RootInfo struct {
	Subject, Issuer string
	Fingerprint     string // SHA-256, as openssl prints it
	External        bool
	// NotAfter is the earliest expiry of the certificate and its issuers.
	NotBefore, NotAfter time.Time
}

// Describe describes CA.RootCert.
func Describe(rootPEM []byte) (RootInfo, error) {
	certs, err := parseCerts(rootPEM)
	if err != nil {
		return RootInfo{}, fmt.Errorf("the root certificate cannot be read: %w", err)
	}
	c := certs[0]
	info := RootInfo{
		Subject: c.Subject.String(), Issuer: c.Issuer.String(), External: !ownRoot(c),
		Fingerprint: strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(c.Raw)), " ", ":"),
		NotBefore:   c.NotBefore, NotAfter: c.NotAfter,
	}
	for _, issuer := range certs[1:] {
		if issuer.NotAfter.Before(info.NotAfter) {
			info.NotAfter = issuer.NotAfter
		}
	}
	return info, nil
}
