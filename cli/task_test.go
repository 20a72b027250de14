package cli

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet"
)

func TestListsShowTheAddressOfAPort(t *testing.T) {
	port := func(n uint16, ip string) swarmnet.PortSpec {
		addr, _ := netip.ParseAddr(ip) // "": all addresses
		return swarmnet.PortSpec{Published: n, Target: n, Mode: swarmnet.PublishHost, HostIP: addr}
	}
	ports := []swarmnet.PortSpec{port(442, ""), port(443, "192.0.2.1"), port(444, "2001:db8::1")}
	got := taskInfo{Task: swarmnet.Task{Ports: ports}}.row(false).Ports
	if want := "*:442->442/tcp,192.0.2.1:443->443/tcp,[2001:db8::1]:444->444/tcp"; got != want {
		t.Errorf("service ps shows %q, want %q", got, want)
	}
	got = portText(swarmnet.Service{Ports: ports})
	if want := "442->442/tcp (host), 192.0.2.1:443->443/tcp (host), [2001:db8::1]:444->444/tcp (host)"; got != want {
		t.Errorf("service ls shows %q, want %q", got, want)
	}
}
