package state

import (
	"iter"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// expiredCertsKept is the minimum time for which the record of an expired certificate is kept.
const expiredCertsKept = 30 * 24 * time.Hour

// Origin describes the call that has proposed a log entry. It is zero for entries of planners and members.
type Origin struct {
	From string // the client's address, or its user on the local socket
	Via  string // name of the manager that it called
	Cert string // id of its admin certificate, or model.UnlistedCert; empty without one
}

// CreateAdminCert records a certificate, and removes the records that have long expired.
type CreateAdminCert struct{ Cert model.AdminCert }

// RevokeAdminCerts revokes all certificates of a name, or one certificate by its id. The reference is resolved when the
// command is applied, so that it includes a certificate that was issued just before.
type RevokeAdminCerts struct{ Ref string }

// RevokeUnlistedCerts revokes all admin certificates without a record.
type RevokeUnlistedCerts struct{}

// AdminCert returns the record of a certificate. For model.UnlistedCert, it describes all those without one.
func (s *State) AdminCert(id string) (model.AdminCert, bool) {
	if id == model.UnlistedCert && s.cluster != nil {
		return model.AdminCert{ID: id, Role: model.AdminFull, Revoked: s.cluster.v.UnlistedCertsRevoked}, true
	}
	return value(&s.adminCerts, id)
}

// AdminCerts iterates over the records of admin certificates, ordered by id.
func (s *State) AdminCerts() iter.Seq[model.AdminCert] { return values(&s.adminCerts) }

// isRevoked reports whether an entry comes from a revoked certificate. The manager that has proposed the entry may not
// have known about the revocation yet.
func (s *State) isRevoked(o Origin) bool {
	if o.Cert == "" {
		return false
	}
	c, _ := s.AdminCert(o.Cert)
	return c.Revoked
}

func (c CreateAdminCert) apply(x *tx) *Rejection {
	v := c.Cert
	if err := model.ValidateAdminName(v.Name); err != nil {
		return invalid(err)
	}
	if !model.ValidID(v.ID) || x.s.adminCerts.has(v.ID) {
		return reject(InvalidArgument, "%q is not the id of a new certificate", v.ID)
	}
	for _, old := range slices.Collect(x.s.AdminCerts()) {
		if x.m.At.Sub(old.Expires) > expiredCertsKept {
			remove[model.AdminCert](x, old.ID)
		}
	}
	v.IssuedBy = x.m.Actor
	put(x, v)
	return nil
}

func (c RevokeAdminCerts) apply(x *tx) *Rejection {
	certs := slices.DeleteFunc(slices.Collect(x.s.AdminCerts()), func(v model.AdminCert) bool {
		return v.Name != c.Ref && v.ID != c.Ref && model.ShortID(v.ID) != c.Ref
	})
	if len(certs) == 0 { // the reference may still be the beginning of an id
		noneByName := slices.Values(certs)
		labelInErrors := func(v model.AdminCert) string { return v.Name }
		v, r := find(&x.s.adminCerts, "certificate", c.Ref, byAnyPrefix, noneByName, labelInErrors)
		if r != nil {
			return r
		}
		certs = append(certs, v)
	}
	for _, v := range certs {
		if !v.Revoked {
			v.Revoked = true
			put(x, v)
		}
	}
	return nil
}

func (RevokeUnlistedCerts) apply(x *tx) *Rejection {
	if v := x.s.cluster.v; !v.UnlistedCertsRevoked {
		v.UnlistedCertsRevoked = true
		put(x, v)
	}
	return nil
}
