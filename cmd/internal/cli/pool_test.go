package cli

import (
	"net/netip"
	"testing"
)

// --default-addr-pool-mask-length applies to IPv4. IPv6 subnets are /64, or the whole pool if it is smaller.
func TestPoolLength(t *testing.T) {
	f := clusterFlags{poolSize: 24}
	for base, want := range map[string]int{"10.0.0.0/8": 24, "fd00::/48": 64, "fd00::/64": 64, "fd00::/80": 80} {
		p := f.pool(netip.MustParsePrefix(base))
		if err := p.Validate(); p.Size != want || err != nil {
			t.Errorf("%s: /%d, want /%d: %v", base, p.Size, want, err)
		}
	}
}
