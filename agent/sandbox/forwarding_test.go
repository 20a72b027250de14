package sandbox

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
)

func TestKernelInheritedForwardingShowsInIPForward(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces)
	const ipForward = "net/ipv4/ip_forward"
	for _, inherited := range []string{"0", "1"} {
		ns := kerneltest.NewNamespace(t)
		ns.With(func(c *nl.Conn) error {
			return c.Sysctls([][2]string{{ipForward, "0"}, {nl.DefaultForwarding, inherited}})
		})
		if err := completeInheritedForwarding(ns.Path); err != nil {
			t.Fatal(err)
		}
		ns.With(func(c *nl.Conn) error {
			got, err := c.GetSysctl(ipForward)
			if got != inherited {
				t.Errorf("with the default %s, ip_forward is %s", inherited, got)
			}
			return err
		})
	}
}
