package dockerspec

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// Docker's spec of a service has no addresses, so an update through it must not open the other family of a port.
func TestUpdateKeepsTheFamiliesOfPorts(t *testing.T) {
	port := model.PortSpec{Published: 80, Target: 80}
	four, six := port.At(netip.IPv4Unspecified()), port.At(netip.IPv6Unspecified())
	for want, ports := range map[string][]model.PortSpec{
		"[80:81/tcp on 0.0.0.0]":                 {four},
		"[80:81/tcp on 0.0.0.0 80:81/tcp on ::]": {four, six},
	} {
		old := model.ServiceSpec{Name: "web", Ports: ports}
		next := old
		next.Ports = nil
		for range ports {
			next.Ports = append(next.Ports, model.PortSpec{Published: 80, Target: 81})
		}
		if got := fmt.Sprint(merge(next, old).Ports); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
