package ipam

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestUsageCountsWhatWouldBeAllocated(t *testing.T) {
	prefix, addr := netip.MustParsePrefix, netip.MustParseAddr
	for _, wish := range []model.IPAMConfig{
		{Subnet: prefix("10.0.0.0/24")},
		{Subnet: prefix("10.0.0.0/30")},
		{Subnet: prefix("10.0.0.0/24"), Range: prefix("10.0.0.128/25"),
			Aux: map[string]netip.Addr{"in": addr("10.0.0.130"), "out": addr("10.0.0.3")}},
		{Subnet: prefix("fd00::/120")},
	} {
		for _, internal := range []bool{false, true} {
			sub, all := Make(wish.Subnet, wish, internal), 0.0
			for a := First(sub); a.IsValid(); a = Next(sub, a) {
				all++
			}
			if used, free := Usage(sub, []netip.Addr{First(sub), addr("10.9.0.2")}); used != 1 || free != all-1 {
				t.Errorf("%+v: %v used and %v free of %v", sub, used, free, all)
			}
		}
	}
}
