package daemon

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/hostlinks"
)

var testRoles = hostlinks.Roles{GuestBridges: []string{"virbr0"}, Tunnels: []string{"wg0"}}

func TestAddressesFollowTheirInterfaces(t *testing.T) {
	eth := addressLinks{"eth0", "eth1"}
	for name, c := range map[string]struct {
		cfg   Config
		links addressLinks
		host  string // INTERFACE=ADDRESS …
		want  string
	}{
		"the interfaces are noted": {
			host: "eth0=192.0.2.1 eth1=10.0.0.1", want: "192.0.2.1:4747 192.0.2.1:5 10.0.0.1 {eth0 eth1}"},
		"both follow": {
			links: eth, host: "eth0=192.0.2.2 eth0=2001:db8::2 eth1=10.0.0.2 pods=10.244.0.1",
			want: "192.0.2.2:4747 192.0.2.2:5 10.0.0.2 {eth0 eth1}"},
		"names in the configuration": {
			cfg: Config{AdvertiseAddr: "eth0", DataPathAddr: "eth1"}, links: eth, host: "eth0=192.0.2.2 eth1=10.0.0.2",
			want: "192.0.2.2:4747 192.0.2.2:5 10.0.0.2 {eth0 eth1}"},
		"an address in the configuration": {
			cfg: Config{AdvertiseAddr: "192.0.2.1:5"}, links: eth, host: "eth0=192.0.2.2 eth1=10.0.0.2",
			want: "192.0.2.1:4747 192.0.2.1:5 10.0.0.2 {eth0 eth1}"},
		"none and several": {
			links: eth, host: "eth1=10.0.0.2 eth1=10.0.0.3", want: "192.0.2.1:4747 192.0.2.1:5 10.0.0.1 {eth0 eth1}"},
		"an address has moved to a bridge": {
			links: eth, host: "br0=192.0.2.1 eth0=192.0.2.2", want: "192.0.2.1:4747 192.0.2.1:5 10.0.0.1 {br0 eth1}"},
		"behind NAT": {host: "eth0=172.31.0.1", want: "192.0.2.1:4747 192.0.2.1:5 10.0.0.1 { }"},
	} {
		was := addresses{Listen: "192.0.2.1:4747", Advertise: "192.0.2.1:5", VTEP: netip.MustParseAddr("10.0.0.1")}
		rec := c.cfg.followInterfaces(record{Addresses: was, Links: c.links}, parseHostAddrs(c.host), testRoles)
		a := rec.Addresses
		if got := fmt.Sprint(a.Listen, " ", a.Advertise, " ", a.VTEP, " ", rec.Links); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestNodeReturnsToALostAddress(t *testing.T) {
	const own, lease, second = "192.0.2.1", "192.0.2.2", "198.51.100.1"
	cfg := Config{ListenAddr: defaultListenAddr}
	rec := record{Addresses: addresses{Listen: ":4747", Advertise: own + ":4747", VTEP: netip.MustParseAddr(own)}}
	// uses gives the host some addresses, of which the node must choose the first.
	uses := func(addrs ...string) {
		t.Helper()
		var host hostAddrs
		for _, a := range addrs {
			host = append(host, hostAddr{netip.MustParseAddr(a), "eth0"})
		}
		rec = cfg.followInterfaces(rec, host, testRoles)
		if a := rec.Addresses; a.Advertise != addrs[0]+":4747" || a.VTEP.String() != addrs[0] {
			t.Fatalf("on a host with %v, the node has %+v", addrs, a)
		}
	}
	restart := func() {
		t.Helper()
		dir := t.TempDir()
		err := saveRecord(dir, rec)
		if err == nil {
			rec, _, err = loadRecord(dir)
		}
		if err == nil {
			rec, err = cfg.applyAddressFlags(rec)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	uses(own)
	restart() // before the lease
	uses(second)
	uses(own, second)
	uses(own, second)

	uses(lease)
	uses(second)
	restart()
	uses(lease, second)

	cfg.AdvertiseAddr = second
	restart()
	uses(second, own, lease)
}

func TestMemberTakesOnlyAnUplinkOfItsFamily(t *testing.T) {
	const own, lease, manager = "192.0.2.1", "192.0.2.2", "192.0.2.9:4747"
	const others = " eth0=2001:db8::1 virbr0=192.168.122.1 wg0=10.8.0.2 docker0=172.17.0.1"
	at := func(addr, link string, onlyAddr bool, managers ...string) record {
		rec := record{Links: addressLinks{link, link}, OnlyAddr: onlyAddr, Managers: managers}
		rec.Addresses = addresses{Listen: defaultListenAddr, VTEP: netip.MustParseAddr(addr)}
		rec.Addresses.Advertise = netip.AddrPortFrom(rec.Addresses.VTEP, defaultPort).String()
		return rec
	}
	onlyManager := at("192.168.122.1", "virbr0", false)
	onlyManager.Lost.Advertise = []netip.Addr{netip.MustParseAddr(own)}
	for name, c := range map[string]struct {
		rec     record
		uplinks []string // at each start, beside the others
		want    string
	}{
		"no lease yet":              {at(own, "eth0", true), []string{""}, own},
		"a late lease":              {at(own, "eth0", true), []string{"", "eth0=" + lease}, lease},
		"another interface":         {at(own, "eth0", true), []string{"", "br0=" + lease}, lease},
		"a second uplink":           {at(own, "eth0", true), []string{"eth0=" + own + " eth1=10.0.0.1", "eth1=10.0.0.1"}, own},
		"behind NAT":                {at(own, "", false), []string{"eth0=10.0.0.1"}, own},
		"left on IPv6":              {at("2001:db8::1", "eth0", true, manager), []string{"", "eth0=" + lease}, lease},
		"left on a guest bridge":    {at("192.168.122.1", "virbr0", false, manager), []string{"", "eth0=" + lease}, lease},
		"left on a tunnel":          {at("10.8.0.2", "wg0", true, manager), []string{"eth0=" + lease}, lease},
		"the only manager was left": {onlyManager, []string{"", "eth0=" + lease}, lease},
		"a cluster on IPv6":         {at("2001:db8::1", "eth0", true, "[2001:db8::9]:4747"), []string{"eth0=" + lease}, "2001:db8::1"},
		"a guest bridge by wish":    {at("192.168.122.1", "virbr0", false), []string{"eth0=" + lease}, "192.168.122.1"},
		"a tunnel has renumbered":   {at("10.8.0.1", "wg0", false), []string{"eth0=" + lease, "eth0=" + lease}, "10.8.0.2"},
	} {
		rec := c.rec
		for _, uplinks := range c.uplinks {
			rec = afterStart(t, Config{ListenAddr: defaultListenAddr}, rec, uplinks+others)
		}
		if a := rec.Addresses; a.advertisedHost().String() != c.want || a.VTEP.String() != c.want {
			t.Errorf("%s: got %+v, want %s", name, a, c.want)
		}
	}
}
