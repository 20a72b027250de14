package killswitch

import (
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/overlay"
)

func TestKernelConfinedSandboxes(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.VXLAN, kerneltest.IPv6)
	const wiring = `ip link add eth0 type veth peer name other; ip link add tun0 type vxlan id 9 dstport 4999
		for dev in eth0 other tun0; do ip link set $dev up; done
		ip addr add 10.0.0.2/24 dev eth0; ip route add default via 10.0.0.1`
	const undo = `ip link del tun0; ip xfrm policy flush 2>/dev/null || :; ip route replace default via 10.0.0.1`
	gateway := []netip.Addr{netip.MustParseAddr("10.0.0.1")}
	ours := []overlay.Interface{{Name: "eth0", Via: gateway, DefaultVia: gateway}}
	admin, adopted := overlay.Sandbox{Interfaces: ours, Administered: true}, overlay.Sandbox{Interfaces: ours, Adopted: true}
	for name, c := range map[string]struct {
		sandbox         overlay.Sandbox
		script          string
		confined, stays bool
	}{
		"no tunnel":            {admin, ":", false, false},
		"split tunnel":         {admin, "ip route add 10.50.0.0/16 dev tun0", false, false},
		"tunnel":               {admin, "ip route add 128.0.0.0/1 dev tun0", true, true},
		"tunnel for IPv6":      {admin, "ip -6 route add default dev tun0", true, true},
		"another gateway":      {admin, "ip route replace default via 10.0.0.9", true, false},
		"no route":             {admin, "ip route replace unreachable default", true, false},
		"IPsec":                {admin, "ip xfrm policy add dst 0.0.0.0/0 dir out tmpl dst 192.0.2.1 proto esp mode tunnel", true, true},
		"IPsec to a site":      {admin, "ip xfrm policy add dst 10.50.0.0/16 dir out tmpl dst 192.0.2.1 proto esp mode tunnel", false, false},
		"an engine's network":  {adopted, "ip route replace default dev other", false, false},
		"an engine's VPN user": {adopted, "ip route replace default dev tun0", true, true},
	} {
		t.Run(name, func(t *testing.T) {
			ns := kerneltest.NewNamespace(t)
			sh := func(script string) {
				t.Helper()
				var out []byte
				var err error
				ns.Do(func() error { out, err = exec.Command("sh", "-ec", script).CombinedOutput(); return nil })
				if err != nil {
					t.Fatalf("%s: %v: %s", script, err, out)
				}
			}
			if strings.Contains(c.script, "xfrm") {
				var lacks error
				ns.Do(func() error { lacks = exec.Command("ip", "xfrm", "policy").Run(); return nil })
				if lacks != nil {
					t.Skipf("needs IPsec: %v", lacks)
				}
			}
			path := filepath.Join(t.TempDir(), "sandbox") // the mark is stored beside it
			if err := os.Symlink(ns.Path, path); err != nil {
				t.Fatal(err)
			}
			sh(wiring + "; " + c.script)
			if c.sandbox.Administered {
				RecordTunnel(path, c.sandbox)
			}
			if got := Confined(path, c.sandbox); got != c.confined {
				t.Errorf("confined: %t", got)
			}
			sh(undo)
			if got := Confined(path, c.sandbox); got != c.stays {
				t.Errorf("confined after the route is back: %t", got)
			}
		})
	}
}
