package kernel

import (
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
)

// In the fabric, every port has a unique number. Ports on all addresses keep their own.
func TestAliasesAreUnique(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seen := map[ingress.PortKey]bool{}
		var ports []ingress.Port
		for range rapid.IntRange(0, 300).Draw(t, "ports") {
			p := ingress.Port{Protocol: model.Protocol(rapid.IntRange(0, 1).Draw(t, "proto")), Published: uint16(rapid.IntRange(firstAlias, firstAlias+200).Draw(t, "port"))}
			if last := rapid.IntRange(0, 3).Draw(t, "address"); last > 0 {
				p.HostIP = netip.AddrFrom4([4]byte{192, 0, 2, byte(last)})
			}
			if !seen[p.Key()] {
				ports, seen[p.Key()] = append(ports, p), true
			}
		}
		inside, called := assignAliases(ports)
		taken := map[protoPort]bool{}
		for i, p := range inside {
			n := protoPort{p.Protocol, p.Published}
			if taken[n] {
				t.Fatalf("%v is two ports'", n)
			}
			taken[n] = true
			k := ports[i].Key()
			if n, other := called[k]; other != k.HostIP.IsValid() || other && n != p.Published || !k.HostIP.IsValid() && k.Published != p.Published {
				t.Fatalf("%s is called %d and %d", k, called[k], p.Published)
			}
		}
	})
}
