package sandbox

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

func TestKernelAdoptionLeavesOtherInterfaces(t *testing.T) {
	b, container := newBench(t, 1), kerneltest.NewNamespace(t)
	theirs := model.MAC{2, 0, 0, 0, 0, 9}
	container.With(func(c *nl.Conn) error {
		return c.AddVeth(1500, nl.Veth{Name: "eth0", MAC: theirs}, nl.Veth{Name: "far"})
	})
	if err := b.Adopt("c", container.Path); err != nil {
		t.Fatal(err)
	}
	has := func(line string) {
		t.Helper()
		if got := b.look("c"); !strings.Contains(got, line) {
			t.Fatalf("no %q in\n%s", line, got)
		}
	}
	addr := netip.MustParsePrefix("10.0.1.2/24")
	ours := Interface{Name: "eth0", MAC: model.MACFor(addr.Addr()), Addrs: []netip.Prefix{addr}, MTU: 1450, VNI: 1}
	spec := Spec{Name: "c", Adopted: true, Interfaces: []Interface{ours}}
	if err := b.Ensure(t.Context(), spec); err == nil {
		t.Error("the name of another interface was accepted")
	}
	has("eth0 " + theirs.String())

	spec.Interfaces[0].Name = ""
	b.ensure(spec)
	b.ensure(spec)
	has("eth1 " + ours.MAC.String())

	spec.Interfaces[0].Moving, spec.Interfaces[0].MTU = true, 1400
	b.ensure(spec)
	has("eth1 " + ours.MAC.String() + " mtu 1450")

	b.ensure(Spec{Name: "c", Adopted: true})
	has("eth0 " + theirs.String())
}
