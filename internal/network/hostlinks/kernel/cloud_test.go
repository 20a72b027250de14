package kernel

import (
	"net/netip"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

func TestCloudsAreToldFromLANs(t *testing.T) {
	mac := swarmnet.MAC{2, 0, 0, 0, 0, 1}
	hardware, veth, ppp := nl.Link{MAC: mac}, nl.Link{MAC: mac, Kind: "veth"}, nl.Link{Kind: "ppp"}
	for _, c := range []struct {
		name          string
		uplink        nl.Link
		addrs, vendor string
		isCloud       bool
	}{
		{"EC2", hardware, "10.0.0.5/20 2001:db8::5/64", "Amazon EC2", true},
		{"an address without a subnet", veth, "10.0.0.5/32", "", true},
		{"a home", hardware, "10.0.0.5/24", "LENOVO", false},
		{"a home with a second address", hardware, "10.0.0.5/24 10.0.0.9/32", "LENOVO", false},
		{"a provider's NAT over PPPoE", ppp, "10.0.0.5/32", "", false},
		{"a VPN with the default route", nl.Link{MAC: mac, Kind: "tuntap"}, "10.0.0.5/32", "", false},
		{"a container on EC2", veth, "10.0.0.5/24", "Amazon EC2", false},
		{"a public address", hardware, "192.0.2.5/32 10.0.0.5/32", "", false},
		{"only IPv6", hardware, "fd00::5/128", "Amazon EC2", false},
	} {
		var want netip.Addr
		if c.isCloud {
			want = netip.MustParseAddr("10.0.0.5")
		}
		addrs := ordered.Map(strings.Fields(c.addrs), netip.MustParsePrefix)
		dmi := fstest.MapFS{"sys_vendor": {Data: []byte(c.vendor + "\n")}}
		if got := cloudAddrOf(c.uplink, addrs, dmi); got != want {
			t.Errorf("%s: got %v, want %v", c.name, got, want)
		}
	}
}
