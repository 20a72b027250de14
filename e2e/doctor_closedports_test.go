package e2e

import (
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
	c.sh(lab.Outside, "ip address add 10.0.0.9/24 dev eth0")
	c.sh("n1", closeHost+`
		ip address add 10.0.0.1/24 dev eth0
		nft 'insert rule inet own in ip saddr 10.0.0.0/24 accept; insert rule inet own in ip6 saddr fd00:9::/64 accept'
		swarmnet network create -d overlay --ipv6 --attachable app`)
	c.lacks("n1", createWhoami+"admin -p ip=10.0.0.0/8,published=8001,target=80 -p ip=127.0.0.1,published=8002,target=80"+
		whoamiCommand+" 2>&1; swarmnet run -d -p 10.0.0.1:8003:80"+whoamiCommand+" 2>&1; swarmnet doctor", "closed")
	c.findsOpen(lab.Outside, true, "10.0.0.1:8001", "10.0.0.1:8003")

	const closed = ", and closed to other machines by rule 7 of chain in of table inet own"
	c.sh("n1", createWhoami+"web -p 8080:80 -p 5432:80"+whoamiCommand+" 2>&1", "5432/tcp, 8080/tcp: open only to 10.0.0.0/24"+closed)
	c.findsOpen(lab.Outside, true, "10.0.0.1:8080")
	c.findsOpen(lab.Outside, false, nodePort("n1", 8080)...)
	c.diagnoses("n1", 0, "closed-port note .*5432/tcp, 8080/tcp: open only to 10.0.0.0/24, fd00:9::/64"+closed)

	c.sh("n1", "nft insert rule inet own in ip saddr 10.0.0.0/24 tcp dport 5432 accept")
	c.typeCures("n1", "closed-port", c.diagnoses("n1", 0, "closed-port note 8080/tcp: open only"))
	c.findsOpen(lab.Outside, true, nodePort("n1", 8080)...)
	c.findsOpen(lab.Outside, false, nodePort("n1", 5432)...)
	c.lacks("n1", "swarmnet doctor", "closed")
}
