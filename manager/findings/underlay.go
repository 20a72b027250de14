package findings

import "github.com/swarmnet/swarmnet/internal/spec/underlay"

// plainText reports unencrypted networks between public addresses. A join cannot cause that, but a node may have joined
// with an older version, or have a new address.
func (in Input) plainText() []Finding {
	c, _ := in.View.Cluster()
	encryption := c.Spec.Encryption.WithDefaults()
	public := underlay.Exposure(in.View.Nodes())
	if public == "" || in.View.EncryptsAll() || in.TrustedUnderlay {
		return nil
	}
	found := public + ", so traffic between nodes crosses the internet in plain text"
	return []Finding{in.cluster().wrong("underlay", found, underlay.Fix(encryption.Port))}
}
