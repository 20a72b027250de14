package kernel

import (
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// A host does not see the 1:1 NAT of its cloud, and swarmnet asks no metadata service. So it goes by two signs: the
// firmware names a cloud with such NAT, or the interface has a private address without a subnet, which no LAN has.

// cloudMarks are values in /sys/class/dmi/id that identify the clouds with 1:1 NAT.
var cloudMarks = []struct{ file, value string }{
	{"sys_vendor", "Amazon EC2"},
	{"product_name", "Google Compute Engine"},
	{"product_name", "Alibaba Cloud ECS"},
	{"chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77"}, // Azure
	{"chassis_asset_tag", "OracleCloud.com"},
}

// farAddr is only looked up in the routes. It is reserved for documentation, so the default route has it.
var farAddr = netip.MustParseAddr("203.0.113.213")

// ReadCloudAddr returns the private address to which a cloud may map a public IP: that of the interface with the default
// route. It returns the zero Addr if nothing suggests such a cloud, or if the host cannot be read.
func ReadCloudAddr() netip.Addr {
	host, err := nl.Open("")
	if err != nil {
		return netip.Addr{}
	}
	defer host.Close()
	name, _, routeErr := host.RouteTo(farAddr, netip.Addr{}, "")
	links, linksErr := host.Links()
	i := slices.IndexFunc(links, func(l nl.Link) bool { return l.Name == name })
	if routeErr != nil || linksErr != nil || i < 0 {
		return netip.Addr{}
	}
	addrs, _ := host.Addrs(links[i].Index) // without addresses, the result is zero
	return cloudAddrOf(links[i], addrs, os.DirFS("/sys/class/dmi/id"))
}

// cloudAddrOf is ReadCloudAddr for an uplink with its addresses, of which the primary one comes first.
func cloudAddrOf(uplink nl.Link, addrs []netip.Prefix, dmi fs.FS) netip.Addr {
	addrs = slices.DeleteFunc(slices.Clone(addrs), func(a netip.Prefix) bool {
		return !a.Addr().Is4() || !a.Addr().IsGlobalUnicast()
	})
	isTunnel := uplink.MAC.IsZero() || slices.Contains(tunnelKinds, uplink.Kind) // PPP and VPNs lack subnets, too
	if isTunnel || len(addrs) == 0 || !addrs[0].Addr().IsPrivate() {
		return netip.Addr{}
	}
	isHardware := uplink.Kind == "" // a container sees the firmware of its host, but has another network
	lacksSubnet := addrs[0].IsSingleIP()
	hasCloudFirmware := isHardware && namesCloud(dmi)
	if lacksSubnet || hasCloudFirmware {
		return addrs[0].Addr()
	}
	return netip.Addr{}
}

func namesCloud(dmi fs.FS) bool {
	for _, mark := range cloudMarks {
		value, err := fs.ReadFile(dmi, mark.file)
		if err == nil && strings.TrimSpace(string(value)) == mark.value {
			return true
		}
	}
	return false
}
