package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// Behind a cloud's 1:1 NAT, the internet arrives for the node's private address, on the interface that has it. The
// virtual machine runs this over IPVS.
func TestE2EPrivatePortsAdmitOnlyPrivateClients(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Underlay: lab.Underlay{IPv6: true}}), t}
	c.sh("n1", attachMachine("cloud", 77)+`ip addr add 198.51.100.1/24 dev cloud; ip addr add 2001:db8:1::1/64 dev cloud nodad
		for source in 172.31.0.9 198.51.100.9 203.0.113.9; do
			ip -n cloud addr add $source dev eth0; ip route add $source via 10.77.0.2
		done
		for source in fd12::9 2001:db8:1::9 2001:db8:2::9; do
			ip -n cloud addr add $source dev eth0 nodad; ip route add $source via fd00:77::2
		done
		swarmnet network create -d overlay --ipv6 app`)
	// Each port has a service of its own, because IPVS leaves ports with a common target to nftables.
	for name, port := range map[string]string{
		"range4": "8081,ip=10.77.0.0/16", "range6": "8081,ip=fd00:77::/48",
		"public4": "8082,ip=198.51.100.0/24", "public6": "8082,ip=2001:db8:1::/64",
		"bound4": "8083,ip=198.51.100.1", "bound6": "8083,ip=2001:db8:1::1",
	} {
		publish := " -p target=80,published=" + port
		c.sh("n1", "swarmnet service create -d --name "+name+" --network app"+publish+publish+",protocol=udp -- swarmnet whoami")
	}
	client := machineSender("cloud")
	sendFrom := func(ipv4, ipv6 string) {
		c.sh("n1", `for to in 10.77.0.1 198.51.100.1; do ip -n cloud route replace $to dev eth0 src `+ipv4+`; done
			for to in fd00:77::1 2001:db8:1::1; do ip -n cloud route replace $to dev eth0 src `+ipv6+`; done`)
	}
	private := []string{"10.77.0.1:8081", "[fd00:77::1]:8081"}
	inPublicRange := []string{"198.51.100.1:8082", "[2001:db8:1::1]:8082"}

	t.Log("a private source outside the range, such as a peered network")
	sendFrom("172.31.0.9", "fd12::9")
	c.getsAnswers(client, append(private, inPublicRange...)...)

	t.Log("a public range admits its members, but only to its own port")
	sendFrom("198.51.100.9", "2001:db8:1::9")
	c.getsAnswers(client, inPublicRange...)
	c.getsNoAnswers(client, private...)

	t.Log("the internet reaches only the port on a single public address")
	sendFrom("203.0.113.9", "2001:db8:2::9")
	c.getsAnswers(client, "198.51.100.1:8083", "[2001:db8:1::1]:8083")
	c.getsNoAnswers(client, append(private, inPublicRange...)...)

	c.sh("n1", "swarmnet service rm public4")
	c.agree("n1")
	c.lacks("n1", "cat "+c.Log("n1"), "msg=drift")
}
