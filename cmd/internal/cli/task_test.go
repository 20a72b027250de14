package cli

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestListsShowTheAddressOfAPort(t *testing.T) {
	port := func(n uint16, ip string) model.PortSpec {
		addr, _ := netip.ParseAddr(ip) // "": all addresses
		return model.PortSpec{Published: n, Target: n, Mode: model.PublishHost, HostIP: addr}
	}
	ports := []model.PortSpec{port(442, ""), port(443, "192.0.2.1"), port(444, "2001:db8::1")}
	got := taskInfo{Task: model.Task{Ports: ports}}.row(false).Ports
	if want := "*:442->442/tcp,192.0.2.1:443->443/tcp,[2001:db8::1]:444->444/tcp"; got != want {
		t.Errorf("service ps shows %q, want %q", got, want)
	}
	got = portText(model.Service{Ports: ports})
	if want := "442->442/tcp (host), 192.0.2.1:443->443/tcp (host), [2001:db8::1]:444->444/tcp (host)"; got != want {
		t.Errorf("service ls shows %q, want %q", got, want)
	}
}
