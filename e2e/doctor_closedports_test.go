package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

const createWhoami, whoamiCommand = "swarmnet service create --network app --name ", " -- swarmnet whoami"

// Most clusters admit their own range to all ports. That says nothing about the clients of a published port.
func TestE2ERuleForARangeDoesNotHideAClosedPort(t *testing.T) {
	testenv.NeedsPrograms(t, "nft")
	t.Parallel()
	c := upDualStack(t, 0)
	c.sh(lab.Outside, "ip address add 192.168.7.9/24 dev eth0")
	c.sh("n1", closeHost+`
		ip address add 192.168.7.1/24 dev eth0
		nft 'insert rule inet own in ip saddr 192.168.7.0/24 accept; insert rule inet own in ip6 saddr fd00:9::/64 accept'
		swarmnet network create -d overlay --ipv6 --attachable app`)
	c.lacks("n1", createWhoami+"admin -p ip=192.168.0.0/16,published=8001,target=80 -p ip=127.0.0.1,published=8002,target=80"+
		whoamiCommand+" 2>&1; swarmnet run -d -p 192.168.7.1:8003:80"+whoamiCommand+" 2>&1; swarmnet doctor", "closed")
	c.findsOpen(lab.Outside, true, "192.168.7.1:8001", "192.168.7.1:8003")

	const closed = ", and closed to other machines by rule 7 of chain in of table inet own"
	c.sh("n1", createWhoami+"web -p 8080:80 -p 5432:80"+whoamiCommand+" 2>&1", "5432/tcp, 8080/tcp: open only to 192.168.7.0/24"+closed)
	c.findsOpen(lab.Outside, true, "192.168.7.1:8080")
	c.findsOpen(lab.Outside, false, nodePort("n1", 8080)...)
	c.diagnoses("n1", 0, "closed-port note .*5432/tcp, 8080/tcp: open only to 192.168.7.0/24, fd00:9::/64"+closed)

	c.sh("n1", "nft insert rule inet own in ip saddr 192.168.7.0/24 tcp dport 5432 accept")
	c.typeCures("n1", "closed-port", c.diagnoses("n1", 0, "closed-port note 8080/tcp: open only"))
	c.findsOpen(lab.Outside, true, nodePort("n1", 8080)...)
	c.findsOpen(lab.Outside, false, nodePort("n1", 5432)...)
	c.lacks("n1", "swarmnet doctor", "closed")
}

// A packet's destination is translated only once, so a redirected one misses the translation of the published port.
func TestE2EDoctorNamesARedirectToAPublishedPort(t *testing.T) {
	testenv.NeedsPrograms(t, "nft")
	t.Parallel()
	c := upDualStack(t, 0)
	c.sh("n1", "swarmnet network create -d overlay --ipv6 app; "+createWhoami+"web -p 8080:80"+whoamiCommand)
	c.sh("n1", `nft 'table inet admin { chain in { type nat hook prerouting priority -110
		tcp dport 81 redirect to :8080; tcp dport 82 dnat ip to 192.0.2.1:8080; tcp dport 83 redirect to :9999; }
		chain out { type nat hook output priority -110; ip daddr 127.0.0.1 tcp dport 81 redirect to :8080; }; }'`)
	c.findsOpen(lab.Outside, true, nodePort("n1", 8080)...)
	c.findsOpen(lab.Outside, false, append(nodePort("n1", 81), "192.0.2.1:82")...)
	c.findsOpen("n1", false, "127.0.0.1:81")
	const cannotWork = " of table inet admin redirects to the published port 8080/tcp, which cannot work"
	found := c.diagnoses("n1", 1, "closed-port wrong 81/tcp: rule 1 of chain in"+cannotWork,
		"closed-port wrong 82/tcp: rule 2 of chain in"+cannotWork, "closed-port wrong 81/tcp: rule 1 of chain out"+cannotWork)
	c.lacks("n1", "swarmnet doctor || true", "83/tcp")

	for i := range found {
		found[i].Cure = strings.Replace(found[i].Cure, "SERVICE", "web", 1)
	}
	c.typeCures("n1", "closed-port", found)
	c.diagnoses("n1", 0, "closed-port note 81/tcp: rule 1 of chain in.* fix: delete that rule")
	c.sh("n1", "nft delete table inet admin")
	c.findsOpen(lab.Outside, true, append(nodePort("n1", 81), "192.0.2.1:82", "192.0.2.1:8080")...)
	c.findsOpen("n1", true, "127.0.0.1:81")
	c.healthy("n1")
}

// strictFirewalld has the rules that matter of firewalld 2.3 with StrictForwardPorts=yes, which Debian 12 lacks. Its zone
// admits the cluster's ports and 8080, and swarmnet0 is trusted.
const strictFirewalld = `nft -f - <<END
table inet firewalld {
	chain filter_INPUT_dnat { reject; }
	chain filter_FORWARD_dnat { reject; }
	chain filter_OUTPUT_dnat { reject; }
	chain public { meta l4proto { tcp, udp } th dport { 4747, 4789, 7946, 8080 } accept; meta l4proto { icmp, ipv6-icmp } accept; }
	chain filter_INPUT {
		type filter hook input priority 10
		ct state established,related accept; ct status dnat jump filter_INPUT_dnat
		iifname { lo, swarmnet0 } accept; jump public; reject
	}
	chain filter_FORWARD {
		type filter hook forward priority 10
		ct state established,related accept; ct status dnat jump filter_FORWARD_dnat
		iifname swarmnet0 accept; reject
	}
	chain filter_OUTPUT {
		type filter hook output priority 10
		ct state established,related accept; ct status dnat jump filter_OUTPUT_dnat
	}
	chain nat_PREROUTING { type nat hook prerouting priority -90; }
}
END`

// No zone opens a published port there, so the node must neither advise one nor fail.
func TestE2EDoctorNamesStrictForwardPorts(t *testing.T) {
	testenv.NeedsPrograms(t, "nft")
	t.Parallel()
	c := upDualStack(t, 1)
	c.sh("n1", strictFirewalld+"\nswarmnet network create -d overlay --ipv6 app")
	const rejected = ": rejected by firewalld's StrictForwardPorts=yes"
	c.sh("n1", createWhoami+"web -p 8080:80 -p ip=127.0.0.1,published=8002,target=80"+whoamiCommand+" 2>&1",
		"on n1, 127.0.0.1:8002/tcp, 8080/tcp"+rejected)
	c.findsOpen(lab.Outside, true, nodePort("n2", 8080)...)
	c.findsOpen(lab.Outside, false, nodePort("n1", 8080)...)
	c.findsOpen("n1", false, "127.0.0.1:8002")
	c.diagnoses("n1", 1, "closed-port wrong 127.0.0.1:8002/tcp, 8080/tcp"+rejected+".*`StrictForwardPorts=no`.*"+
		"--add-port=8080/tcp; .* --add-forward-port=port=8080:proto=tcp:toaddr=169.254.77.2; ")
	if faults := c.faults("n1"); len(faults) != 1 {
		t.Errorf("one cause has these faults: %+v", faults)
	}
	policyLab{c}.says("n1", "trace 192.0.2.254 192.0.2.1:8080", 1, "refused by firewalld's StrictForwardPorts=yes")

	// The rules of that forward-port.
	c.sh("n1", `nft 'insert rule inet firewalld filter_FORWARD_dnat meta l4proto tcp ct original proto-dst 8080 accept
		add rule inet firewalld nat_PREROUTING meta nfproto ipv4 tcp dport 8080 dnat ip to 169.254.77.2'`)
	c.findsOpen(lab.Outside, true, nodePort("n1", 8080)...)
	c.diagnoses("n1", 1, "closed-port wrong 127.0.0.1:8002/tcp"+rejected)
	policyLab{c}.says("n1", "trace 192.0.2.254 192.0.2.1:8080", 0, "the host's firewall admits")
	c.sh("n1", "swarmnet service update --publish-rm 80/tcp --publish-add 8080:80 web")
	c.healthy("n1")

	// StrictForwardPorts=no.
	c.sh("n1", "nft delete table inet firewalld\n"+regexp.MustCompile(`jump filter_\w+_dnat`).ReplaceAllString(strictFirewalld, "accept"))
	c.sh("n1", "swarmnet service update --publish-add ip=127.0.0.1,published=8002,target=80 --publish-add 8081:80 web")
	c.findsOpen(lab.Outside, true, nodePort("n1", 8080)...)
	c.findsOpen("n1", true, "127.0.0.1:8002")
	c.findsOpen(lab.Outside, false, nodePort("n1", 8081)...)
	c.healthy("n1")
}
