package daemon

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/overlay/dns"
)

func TestNameServersBehindTheStub(t *testing.T) {
	file := filepath.Join(t.TempDir(), "resolv.conf")
	host := doctor.NameServers{
		Alive: []netip.Addr{netip.MustParseAddr(dns.ResolvedStub)},
		Dead:  []netip.Addr{netip.MustParseAddr("192.0.2.1")},
	}
	expect := func(want string) {
		t.Helper()
		if got := strings.Join(upstreamNameServers(host, file), " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect("127.0.0.53 192.0.2.1")
	text := "# nameserver 192.0.2.9\nnameserver\t192.0.2.53\nnameserver 2001:DB8::53\nsearch .\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	expect("192.0.2.53 2001:db8::53 192.0.2.1")
}
