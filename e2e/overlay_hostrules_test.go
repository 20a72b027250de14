package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// A VPN's kill switch names the subnet of a bridge network. It must catch the containers' DNS queries, too.
func TestE2ERulesForABridgesSubnetCatchItsContainers(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "nft")
	const drop = `nft 'add table inet vpn; add chain inet vpn kill { type filter hook forward priority 0; }
		add rule inet vpn kill ip saddr 172.30.0.0/24 drop; add rule inet vpn kill ip6 saddr fd00:30::/64 drop'`
	const blackhole = "ip rule add from 172.30.0.0/24 blackhole; ip -6 rule add from fd00:30::/64 blackhole"
	for name, x := range map[string]struct{ killSwitch, nameServer string }{
		"DROP, DNS over IPv4":    {drop, lab.Addr(lab.Outside).String()},
		"ip rule, DNS over IPv6": {blackhole, lab.Addr6(lab.Outside).String()},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, NoCluster: true, Underlay: lab.Underlay{IPv6: true}}), t}
			c.succeeds(c.Start(t.Context(), "n1", "--dns", x.nameServer))
			upstream := c.nameserver(lab.Outside, "far.example=198.51.100.7")
			c.serveOn(hostSender(lab.Outside))
			c.sh("n1", `swarmnet network create --ipv6 --subnet 172.30.0.0/24 --subnet fd00:30::/64 jail
				swarmnet network create --ipv6 free`)
			c.box("inmate", "--network", "jail")
			c.box("other", "--network", "free")
			website := portInBothFamilies(lab.Outside, 80)
			c.getsAnswers(containerSender("inmate"), website...)
			c.names("inmate", "far.example", "198.51.100.7")

			c.sh("n1", x.killSwitch)
			c.getsNoAnswers(containerSender("inmate"), website...)
			c.sh("n1", "swarmnet exec inmate -- timeout -s KILL 1 swarmnet probe dns secret.example || :")
			c.getsAnswers(containerSender("other"), website...)
			c.names("other", "far.example", "198.51.100.7")
			if asked := upstream.asked("secret.example."); len(asked) > 0 {
				t.Errorf("the query has left beside the kill switch: %+v", asked)
			}
		})
	}
}

// A name server on the host would ask the internet with the host's address.
func TestE2EConfinedContainersSkipANameServerOnTheHost(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "nft")
	for name, rule := range map[string]string{
		"ip rule": "ip rule add from 172.30.0.0/24 lookup main",
		"DROP": `nft 'add table inet vpn; add chain inet vpn kill { type filter hook forward priority 0; }
			add rule inet vpn kill ip6 saddr fd00:30::/64 oifname != eth0 drop
			add rule inet vpn kill ip saddr 172.31.0.0/24 ip daddr 10.0.0.0/8 drop'`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := hosts(t, 1, "--dns", "127.0.0.53")
			c.nameserver(lab.Outside, "far.example=198.51.100.7")
			c.sh("n1", rule+`
				mkdir -p /run/systemd/resolve; echo nameserver `+lab.Addr(lab.Outside).String()+` >/run/systemd/resolve/resolv.conf
				(swarmnet probe nameserver --listen 127.0.0.53:53 far.example=198.51.100.53 >/dev/null 2>&1 &)
				swarmnet network create --ipv6 --subnet 172.30.0.0/24 --subnet fd00:30::/64 jail
				swarmnet network create --subnet 172.31.0.0/24 free`)
			c.box("inmate", "--network", "jail")
			c.box("other", "--network", "free")
			c.scriptSays("n1", "swarmnet exec other -- swarmnet probe dns far.example", "198.51.100.53")
			c.names("inmate", "far.example", "198.51.100.7")
		})
	}
}

// No container reaches the host's loopback address, and the host's firewall may refuse containers at its others.
func TestE2EBridgesUseANameServerOnTheHost(t *testing.T) {
	t.Parallel()
	testenv.NeedsPrograms(t, "nft")
	for _, server := range []string{"127.0.0.53", lab.Addr("n1").String()} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			c := hosts(t, 1, "--dns", server)
			c.sh("n1", `nft 'add table inet admin; add chain inet admin c { type filter hook input priority 0; }
				add rule inet admin c iifname swarmnet0 drop'
				(swarmnet probe nameserver --listen `+server+`:53 far.example=198.51.100.7 >/dev/null 2>&1 &)`)
			c.box("box")
			labtest.Eventually(t, "an answer", func() error {
				if r := c.resolve("box", "far.example"); !slices.Equal(r.Answers, []string{"198.51.100.7"}) {
					return fmt.Errorf("%+v", r)
				}
				return nil
			})
		})
	}
}

// The rule of the manual's page on shared hosts sends all packets from an address to the second uplink.
func TestE2EHostAndContainersMeetAtAnAddressWithARule(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}
	c.sh("n1", attachMachine("isp", 78)+`ip route add default via 10.78.0.2 table 100; ip route add default via fd00:78::2 table 100
		ip rule add from 10.78.0.1 lookup 100; ip -6 rule add from fd00:78::1 lookup 100
		swarmnet network create -d overlay --ipv6 app
		swarmnet service create --name web --network app -p 8080:80 -p 8080:80/udp -- swarmnet whoami
		swarmnet network create --ipv6 later
		swarmnet run -d --name box --network later -p 8081:80 -p 8081:80/udp -- swarmnet whoami`)
	c.serveOn(hostSender("n1"))
	for _, from := range []sender{machineSender("isp"), hostSender("n1")} {
		c.getsAnswers(from, "10.78.0.1:8080", "[fd00:78::1]:8080", "10.78.0.1:8081", "[fd00:78::1]:8081")
	}
	for _, container := range []string{"web.1", "box"} {
		// Only by TCP, because a UDP server on all addresses replies from another one.
		for _, url := range []string{"http://10.78.0.1", "'http://[fd00:78::1]'"} {
			c.awaitScript(script{node: "n1", text: containerSender(container).prefix + "swarmnet probe get " + url})
		}
	}
	c.agree("n1")
	c.lacks("n1", "cat "+c.Log("n1"), "msg=drift")
	c.stopAndReset("n1")
	c.lacks("n1", "ip rule; ip -6 rule", "proto 77")
}
