package e2e

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

const (
	noForwarding       = "cd /proc/sys/net; echo 0 | tee ipv4/ip_forward ipv6/conf/all/forwarding\n"
	forwardingSettings = "cd /proc/sys/net; grep . ipv4/ip_forward ipv?/conf/*/forwarding ipv6/conf/default/accept_ra ipv6/conf/guests/accept_ra"
)

// inOffice is the server on the second LAN of withTwoLANs, and guest a client on the first.
var (
	inOffice   = []string{"10.72.0.2:80", "[fd00:72::2]:80"}
	guestOnLAN = machineSender("guests")
)

// withTwoLANs returns a host without a daemon, which is the gateway of two machines, but does not route.
func withTwoLANs(t *testing.T) cluster {
	t.Helper()
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, NoCluster: true, Underlay: lab.Underlay{IPv6: true}}), t}
	c.sh("n1", `for dir in $(echo $PATH | tr : ' '); do test ! -x $dir/dockerd || mount --bind /dev/null $dir/dockerd; done
		`+noForwarding+attachMachine("guests", 71)+attachMachine("office", 72))
	c.serveOn(machineSender("office"))
	return c
}

// forwardsForAService starts the daemon, with a port in both families.
func (c cluster) forwardsForAService() {
	c.t.Helper()
	c.succeeds(c.Start(c.t.Context(), "n1"))
	c.sh("n1", `swarmnet cluster init; swarmnet network create -d overlay --ipv6 --attachable app
		swarmnet service create --name web --network app -p 8080:80 -p 8080:80/udp -- swarmnet whoami`)
	c.getsAnswers(guestOnLAN, "10.71.0.1:8080", "[fd00:71::1]:8080")
}

func TestE2EHostWithTwoLANsRoutesOnlyOnPurpose(t *testing.T) {
	c := withTwoLANs(t)
	c.forwardsForAService()
	c.getsAnswers(containerSender("web.1"), inOffice...)
	c.getsNoAnswers(guestOnLAN, inOffice...)

	t.Log("each family has its own setting")
	c.sysctl("n1", "net/ipv4/ip_forward", "1")
	c.getsAnswers(guestOnLAN, inOffice[0])
	c.getsNoAnswers(guestOnLAN, inOffice[1])
	c.sysctl("n1", "net/ipv6/conf/all/forwarding", "1")
	c.getsAnswers(guestOnLAN, inOffice...)

	t.Log("the kernel turns all interfaces off with it, and the daemon turns them on for itself")
	c.sh("n1", noForwarding)
	c.getsAnswers(guestOnLAN, "10.71.0.1:8080", "[fd00:71::1]:8080")
	c.getsNoAnswers(guestOnLAN, inOffice...)
	c.agree("n1")
	c.lacks("n1", "cat "+c.Log("n1"), "msg=drift")
}

func TestE2ENoRouterIsLeftBehind(t *testing.T) {
	leave := func(c cluster) { c.must("n1", "cluster", "leave", "--force") }
	for name, end := range map[string]func(cluster){
		"leave": leave,
		"reset": func(c cluster) { c.stopAndReset("n1") },
		"leave and reset": func(c cluster) {
			leave(c)
			c.stopAndReset("n1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := withTwoLANs(t)
			c.forwardsForAService()
			// A new bridge is no reason to keep forwarding, because the host has not routed for it.
			c.sh("n1", "ip link add later up type bridge")
			end(c)
			c.getsNoAnswers(guestOnLAN, inOffice...)
			c.lacks("n1", forwardingSettings, "forwarding:1")
			c.lacks("n1", forwardingSettings, "accept_ra:2")
		})
	}
	t.Run("without the record", func(t *testing.T) {
		c := withTwoLANs(t)
		c.forwardsForAService()
		c.sh("n1", "rm /run/swarmnet/sysctls.json")
		leave(c)
		c.lacks("n1", forwardingSettings, "forwarding:1")
	})
}

// Rules at postrouting also see packets that the host does not route.
func TestE2EHostThatIsNoRouterKeepsWorking(t *testing.T) {
	testenv.NeedsPrograms(t, "nft")
	c := withTwoLANs(t)
	c.sh("n1", `nft 'add table inet admin; add chain inet admin nat { type nat hook postrouting priority 100; }
		add rule inet admin nat oifname office masquerade fully-random'`)
	c.forwardsForAService()
	office := machineSender("office")

	t.Log("a masquerade does not make the guests' packets the host's own")
	c.getsNoAnswers(guestOnLAN, inOffice...)

	t.Log("a bridge switches for virtual machines, also if its frames pass the host's rules")
	c.sh("n1", `ip link add vmbr0 up type bridge
		for setting in /proc/sys/net/bridge/bridge-nf-call-ip*tables; do test ! -e $setting || echo 1 >$setting; done
		for n in 1 2; do
			ip netns add vm$n; ip link add tap$n up master vmbr0 type veth peer name eth0 netns vm$n
			ip -n vm$n link set lo up; ip -n vm$n link set eth0 up
			ip -n vm$n addr add 10.73.0.$n/24 dev eth0; ip -n vm$n addr add fd00:73::$n/64 dev eth0 nodad
		done`)
	c.serveOn(machineSender("vm2"))
	c.getsAnswers(machineSender("vm1"), "10.73.0.2:80", "[fd00:73::2]:80")

	t.Log("the host's own tunnels carry packets")
	for i, remote := range []string{"10.72.0.", "fd00:72::"} {
		tunnel := func(peer, own int) string {
			return fmt.Sprintf(`ip link add tun%[1]d up type vxlan id 9 dstport 479%[1]d remote %[2]s%[3]d
				ip addr add 100.64.%[1]d.%[4]d/24 dev tun%[1]d`, i, remote, peer, own)
		}
		c.sh("n1", tunnel(2, 1)+"\n"+office.prefix+"sh -ec '"+tunnel(1, 2)+"'")
		c.getsAnswers(hostSender("n1"), fmt.Sprintf("100.64.%d.2:80", i))
	}

	t.Log("a VPN's gateway in a container routes its clients to the office")
	c.sh("n1", `swarmnet network create --ipv6 --subnet 172.30.0.0/24 --subnet fd00:30::/64 vpn
		swarmnet run -d --name gateway --network vpn --cap-add NET_ADMIN -p 4800:4800/udp \
			--sysctl net.ipv4.ip_forward=1 --sysctl net.ipv6.conf.all.forwarding=1 -- sleep 100000
		swarmnet exec gateway -- sh -ec 'ip link add wg0 up type vxlan id 9 dstport 4800 remote 10.71.0.2
			ip addr add 100.65.0.1/24 dev wg0; ip addr add fd00:65::1/64 dev wg0 nodad
			nft "add table inet vpn; add chain inet vpn nat { type nat hook postrouting priority 100; }
				add rule inet vpn nat iifname wg0 oifname eth0 ip saddr 100.65.0.2 masquerade
				add rule inet vpn nat iifname wg0 oifname eth0 ip6 saddr fd00:65::2 masquerade"'
		`+guestOnLAN.prefix+`sh -ec 'ip link add wg0 up type vxlan id 9 dstport 4800 remote 10.71.0.1
			ip addr add 100.65.0.2/24 dev wg0; ip addr add fd00:65::2/64 dev wg0 nodad
			ip route add 10.72.0.0/24 via 100.65.0.1; ip route add fd00:72::/64 via fd00:65::1'`)
	c.getsAnswers(guestOnLAN, inOffice...)
}

// No reply could reach the sender, so the server judges.
func TestE2EHostForwardsNoPacketWithItsOwnAddress(t *testing.T) {
	c := withTwoLANs(t)
	c.forwardsForAService()
	server := c.nameserver(lab.Outside)
	own := lab.Addr6("n1").String()
	c.sh("n1", "ip -n guests addr add "+own+" dev eth0 nodad; ip -n guests route add 2001:db8::/64 via fd00:71::1 src "+own)
	c.sh("n1", guestOnLAN.prefix+"timeout -s KILL 1 swarmnet probe dns --server '"+portInBothFamilies(lab.Outside, 53)[1]+"' forged.example || :")
	if asked := server.asked("forged.example."); len(asked) > 0 {
		t.Errorf("the host has forwarded %+v", asked)
	}
}
