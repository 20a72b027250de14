package findings

import (
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/auth/certlife"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

func renewalDue(c model.AdminCert) time.Time { return certlife.Due(c.Meta.CreatedAt, c.Expires) }

// WatchedCerts returns for each holder the admin certificate that needs renewal last. An expired one counts for another
// quarter of its life, so that a certificate for one afternoon is soon forgotten.
func WatchedCerts(v *state.State, now time.Time) []model.AdminCert {
	cluster, _ := v.Cluster()
	byName := map[string]model.AdminCert{}
	for c := range v.AdminCerts() {
		forgotten := now.Sub(c.Expires) > c.Expires.Sub(renewalDue(c))
		if c.Revoked || forgotten || c.Root != cluster.CA.Digest {
			continue
		}
		if renewalDue(c).After(renewalDue(byName[c.Name])) {
			byName[c.Name] = c
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b model.AdminCert) int {
		return compareNames(a.Name, b.Name)
	})
}

// adminCerts returns only notes, because the cluster works without these certificates.
func (in Input) adminCerts() (out []Finding) {
	for _, c := range WatchedCerts(in.View, in.Now) {
		if in.Now.After(renewalDue(c)) {
			revoke := command("swarmnet", "cluster", "admin-cert", "revoke", c.Name)
			out = append(out, in.cluster().note("admin-cert", certlife.Describe(c.Name, c.Expires, in.Now),
				certlife.Renewal(c.Name)+"; if it is no longer needed, "+revoke))
		}
	}
	return out
}
