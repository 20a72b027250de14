package kernel

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	pathmtukernel "github.com/swarmnet/swarmnet/overlay/pathmtu/kernel"
)

// behind returns a client that reaches the networks through a sandbox, which masquerades it as a VPN server does.
func behind(t *testing.T, router *kerneltest.NS) *kerneltest.NS {
	client := kerneltest.NewNamespace(t)
	kerneltest.Veth(t, 1280, kerneltest.End{NS: router, Name: "vpn", Addrs: []string{"10.7.0.1/24", "fd00:7::1/64"}},
		kerneltest.End{NS: client, Name: "vpn", Addrs: []string{"10.7.0.2/24", "fd00:7::2/64"}})
	for dst, via := range map[string]string{"0.0.0.0/0": "10.7.0.1", "::/0": "fd00:7::1"} {
		r := nl.Route{Dst: netip.MustParsePrefix(dst), Via: netip.MustParseAddr(via), Index: client.Link("vpn").Index}
		client.With(func(c *nl.Conn) error { return c.ReplaceRoute(r) })
	}
	post := nft.Chain{Name: "post", Base: baseChain("nat", unix.NF_INET_POST_ROUTING, prioritySrcNAT)}
	post.Rules = []nft.Rule{nft.R(nft.INet, nft.IIFName("vpn"), nft.Masquerade())}
	err := withNFT(router.Path, func(c *nft.Conn) error {
		_, err := c.Ensure(t.Context(), &nft.Memo{}, nft.Table{Family: nft.INet, Name: "v", Chains: []nft.Chain{post}})
		return err
	})
	router.With(func(c *nl.Conn) error {
		return errors.Join(err, c.Sysctl("net/ipv4/ip_forward", "1"), c.Sysctl("net/ipv6/conf/all/forwarding", "1"))
	})
	return client
}

func TestKernelConformanceForwardedPacketsReachVIPs(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c, addr := newCluster(t, 1), netip.MustParseAddr
		c.bothFamilies()
		for id, last := range map[model.ServiceID]string{"web": "200", "empty": "201"} {
			c.set.Services[id] = model.Service{ID: id, VIPs: []model.VIP{
				{Network: "app", Addr: addr("10.0.1." + last)}, {Network: "app", Addr: addr("fd00:1::" + last)},
			}}
		}
		router := c.task("web", "router", 0, "app", "10.0.1.11")
		serve(t, router, "router", 80)
		c.balance(0, "router", router)
		serve(t, c.task("web", "other", 0, "app", "10.0.1.12"), "other", 80)
		c.balance(0, "router", router)
		gone := ingress.Gone{Addrs: []netip.Addr{addr("10.0.1.13"), addr("fd00:1::13")}, AtMost: time.Hour}
		if err := c.nodes[0].vips.Refuse(t.Context(), router.Path, gone); err != nil {
			t.Fatal(err)
		}
		client := behind(t, router)
		for _, to := range []string{"10.0.1.200:80", "[fd00:1::200]:80"} {
			seen := map[string]bool{}
			for i := 0; len(seen) < 2; i++ {
				if i == 100 {
					t.Fatalf("%s leads only to %v", to, seen)
				}
				name, _ := ask(t, client, "tcp", to)
				seen[name] = true
			}
		}
		c.desire("router", model.DesireShutdown) // its UDP server would answer from the address of vpn
		c.balance(0, "router", router)
		for _, vip := range []netip.Addr{addr("10.0.1.200"), addr("fd00:1::200")} {
			ask(t, client, "udp", netip.AddrPortFrom(vip, 80).String())
			answered := func(from string) bool { return pathmtukernel.Ping(t.Context(), from, vip) == nil }
			testwait.Until(t, "answers to pings", func() bool { return answered(client.Path) && answered(router.Path) })
		}
		for _, to := range []string{"10.0.1.201:80", "[fd00:1::201]:80", "10.0.1.13:80", "[fd00:1::13]:80"} {
			refused(t, client, "tcp", to)
			refused(t, client, "udp", to)
		}
	})
}
