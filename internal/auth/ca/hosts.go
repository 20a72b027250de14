package ca

import (
	"crypto/x509"
	"net"
	"regexp"
	"slices"
	"sync"
)

// hostName matches host names that a certificate can contain. The underscore is allowed, because hosts have such names.
// hostName is compiled when it is needed, because every shim would do it at its start.
var hostName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9_.-]{0,251}[A-Za-z0-9])?$`)
})

// addHosts adds IP addresses and host names to the certificate of a manager, so that any TLS client can check it. They
// include those of the host itself, for clients there and for tunnels. Other strings are left out.
func addHosts(cert *x509.Certificate, hosts []string) {
	for _, h := range append(slices.Clone(hosts), "localhost", "127.0.0.1", "::1") {
		ip := net.ParseIP(h)
		switch {
		case ip != nil && !ip.IsUnspecified() && !slices.ContainsFunc(cert.IPAddresses, ip.Equal):
			cert.IPAddresses = append(cert.IPAddresses, ip)
		case ip == nil && hostName().MatchString(h) && !slices.Contains(cert.DNSNames, h):
			cert.DNSNames = append(cert.DNSNames, h)
		}
	}
}

// ValidFor reports whether the current certificate names a host, which is an IP address or a host name.
func (id *Identity) ValidFor(host string) bool { return id.now.Load().leaf.VerifyHostname(host) == nil }
