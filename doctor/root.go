package doctor

import "time"

// rootCertificate reports the expiry of the cluster's root, which only the user can replace.
func rootCertificate(f Facts) []Finding {
	c := f.Cert
	if c == nil || c.RootNotAfter.IsZero() {
		return nil
	}
	const (
		name = "root-ca"
		cure = "run `swarmnet cluster ca --rotate` on a manager, with --ca-cert and --ca-key for an external root"
	)
	end := stamp(c.RootNotAfter)
	switch left := c.RootNotAfter.Sub(f.Now); {
	case left < 0:
		return one(name, Wrong, "the root CA certificate expired at "+end+": the nodes keep working, "+
			"but other TLS clients reject the managers", cure)
	case left < min(c.RootNotAfter.Sub(c.RootNotBefore)/4, 90*24*time.Hour):
		return one(name, Note, "the root CA certificate expires soon, at "+end, cure)
	}
	return one(name, OK, "the root CA certificate is valid until "+end, "")
}
