package daemon

import (
	"net/netip"
	"strings"
	"testing"
)

// afterStart returns a record as a daemon saves it when it starts on a host with some addresses.
func afterStart(t *testing.T, cfg Config, rec record, host string) record {
	t.Helper()
	rec, err := cfg.applyAddressFlags(rec)
	if err != nil {
		t.Fatal(err)
	}
	addrs := parseHostAddrs(host)
	sourceOnLAN := func(managers []string) netip.Addr {
		onLAN := addrs.where(func(a hostAddr) bool { return netip.MustParsePrefix("192.0.2.0/24").Contains(a.addr) })
		if len(managers) == 0 || len(onLAN) == 0 {
			return netip.Addr{}
		}
		return onLAN[0].addr
	}
	rec = cfg.leaveStrayAddr(rec, addrs, testRoles, sourceOnLAN)
	return cfg.followInterfaces(rec, addrs, testRoles)
}

func TestReaddress(t *testing.T) {
	first := record{ // a record of the first version
		Addresses: addresses{Listen: ":4747", Advertise: "192.0.2.1:4747", VTEP: netip.MustParseAddr("192.0.2.1")},
		Managers:  []string{"192.0.2.1:4747", "192.0.2.8:4747"},
	}
	for name, c := range map[string]struct {
		start Config // the previous start; without ListenAddr, there was none of this version
		now   Config
		host  string // INTERFACE=ADDRESS …
		want  string // advertised, data path, listen
	}{
		"nothing changes":     {now: Config{}, host: "eth0=192.0.2.1", want: "192.0.2.1:4747 192.0.2.1 :4747"},
		"a flag":              {now: Config{AdvertiseAddr: "192.0.2.2"}, want: "192.0.2.2:4747 192.0.2.2 :4747"},
		"both flags":          {now: Config{AdvertiseAddr: "192.0.2.2:5", DataPathAddr: "198.51.100.2"}, want: "192.0.2.2:5 198.51.100.2 :4747"},
		"the data path alone": {now: Config{DataPathAddr: "198.51.100.2"}, want: "192.0.2.1:4747 198.51.100.2 :4747"},
		"another port":        {now: Config{ListenAddr: ":5000"}, want: "192.0.2.1:5000 192.0.2.1 :5000"},
		"the same flag, and cluster init named another address": {
			start: Config{ListenAddr: ":4747", AdvertiseAddr: "192.0.2.9"}, now: Config{AdvertiseAddr: "192.0.2.9"}, want: "192.0.2.1:4747 192.0.2.1 :4747",
		},
		"a flag is gone": {
			start: Config{ListenAddr: ":4747", AdvertiseAddr: "192.0.2.1", DataPathAddr: "192.0.2.1"}, host: "eth0=192.0.2.2", want: "192.0.2.2:4747 192.0.2.2 :4747",
		},
	} {
		t.Run(name, func(t *testing.T) {
			rec := first
			if c.start.ListenAddr != "" {
				flags := c.start.addressFlags()
				rec.Flags = &flags
			}
			if c.now.ListenAddr == "" {
				c.now.ListenAddr = defaultListenAddr
			}
			got := afterStart(t, c.now, rec, c.host)
			a := got.Addresses
			if s := a.Advertise + " " + a.VTEP.String() + " " + a.Listen; s != c.want {
				t.Errorf("got %s, want %s", s, c.want)
			}
			if got.Managers[0] != a.Advertise || got.Managers[1] != "192.0.2.8:4747" {
				t.Errorf("the managers are %v", got.Managers)
			}
			if again := afterStart(t, c.now, got, c.host); again.Addresses != a {
				t.Errorf("the next start makes %v of it", again.Addresses)
			}
		})
	}
}

func TestReaddressRefusesBadFlags(t *testing.T) {
	rec := record{Addresses: addresses{Listen: ":4747", Advertise: "192.0.2.1:4747", VTEP: netip.MustParseAddr("192.0.2.1")}}
	for _, c := range []struct {
		cfg  Config
		want string
	}{
		{Config{AdvertiseAddr: "0.0.0.0"}, "unspecified"},
		{Config{AdvertiseAddr: "host"}, "is not ADDRESS:PORT"},
		{Config{DataPathAddr: "192.0.2.1:4"}, "--data-path-addr"},
	} {
		c.cfg.ListenAddr = defaultListenAddr
		if _, err := c.cfg.applyAddressFlags(rec); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c.cfg.addressFlags(), err)
		}
	}
	for _, s := range []string{"", ":4747", "0.0.0.0", "name:1"} {
		_, err := (Config{ManagerAddrs: []string{s}}).parseManagerAddrs()
		if err == nil || !strings.HasPrefix(err.Error(), "--manager-addr: ") {
			t.Errorf("--manager-addr %q: %v", s, err)
		}
	}
}
