package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// These tests compare the tools with which operators prove isolation with what real clients find.

// An attempt on another network is refused, whether or not the client's node has that network.
func TestE2EFlowsShowIsolation(t *testing.T) {
	t.Parallel()
	c := newPolicyLab(t)
	c.do("network create -d overlay other")
	db := c.service("db", policyOnWorker+"--network other")[0]
	web := c.service("web", "--network app --mode global")
	addr, vip := c.replies(db, 20*time.Second, []string{"127.0.0.1:80"})[0].Answer.Addrs[0], c.vipsAt80("db")[0]
	for _, client := range web {
		c.denied(client, net.JoinHostPort(addr, "80"))
	}
	c.denied(web[1], vip)
	want := flowCounts{}.add("web", "db", 80, "refused", 2).add("web", "outside", 80, "refused", 1)
	c.flowsAre("--by-service -f from=web", want)
	c.flowsAre("--by-service -f from=web -f verdict=refused", want)
	c.lacks("n1", "swarmnet flows --outcomes -f from=web", "accepted")
	c.lacks("n1", "swarmnet service policy suggest db 2>&1", "web")
}

// A destination is listed exactly while it is the only one that a task reaches.
func TestE2EPoliciesListEgress(t *testing.T) {
	t.Parallel()
	c := policyLab{managerWithWorkers(t, 0)}
	c.do("network create -d overlay app")
	c.service("peer", "-p 8080:80 -p 8080:80/udp -p 8081:80 -p 8081:80/udp")
	listed, other := at6(lab.Addr("n1"), 8080), at6(lab.Addr("n1"), 8081)
	shop := c.service("shop", "--network app --allow-from peer --allow-to "+listed)[0]
	c.allowed(shop, listed)
	c.denied(shop, other)
	c.awaitOutput("n1", "swarmnet service policies", `shop +peer +service .*\nshop +egress +`+listed)
	c.says("n1", "service policies --format json -f kind=egress", 0, `"Destination":"`+listed+`"`)
	c.do("service update --allow-to none shop")
	c.denied(shop, listed)
	c.scriptSays("n1", "swarmnet service policies -q -f kind=egress", "none")
}

// traceAgrees waits until the client outside finds ADDRESS:PORT[/udp] open if why is empty, and otherwise closed. The
// trace on n1 must then say the same, without doubt.
func (c policyLab) traceAgrees(target, why string) {
	c.t.Helper()
	to, isUDP := strings.CutSuffix(target, "/udp")
	client, ask := lab.Addr(lab.Outside), "ask http://"
	if strings.HasPrefix(to, "[") {
		client = lab.Addr6(lab.Outside)
	}
	if isUDP {
		ask = "udp "
	}
	labtest.Eventually(c.t, fmt.Sprintf("%s to be open: %t", target, why == ""), func() error {
		out := c.must(lab.Outside, strings.Fields("probe "+ask+to+" --timeout 300ms")...)
		if r := decode[[]probe.Reply](c.t, out)[0]; (r.Err == "") != (why == "") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	steps, status := c.look("n1", "trace", client.String(), target)
	text := fmt.Sprint(steps)
	if (status == 0) != (why == "") || !strings.Contains(text, why) || strings.Contains(text, " note ") {
		c.t.Errorf("trace %s %s: status %d, want %q: %s", client, target, status, why, text)
	}
}

func TestE2ETraceFromOutsideAgreesWithTheClient(t *testing.T) {
	testenv.NeedsPrograms(t, "nft")
	t.Parallel()
	c := newPolicyLab(t)
	c.service("db", policyMeshPort+"--network app --allow-from 198.51.100.0/24 -p 8082:80/udp "+
		"-p published=8081,target=80,ip=0.0.0.0 -p published=8083,target=80,ip=10.77.0.0/16")
	c.service("four", "-p 8084:80 --network "+strings.TrimSpace(c.do("network create -d overlay four")))
	client4, client6, both := lab.Addr(lab.Outside), lab.Addr6(lab.Outside), nodePort("n1", 8080)

	t.Log("the policy")
	c.traceAgrees(both[0], "refused by the policy of db")
	c.do(fmt.Sprintf("service update --allow-from-add %s db", client4))
	c.traceAgrees(both[0], "")
	c.traceAgrees(both[1]+"/udp", "refused by the policy of db")
	c.do("service update --allow-all db")

	t.Log("protocols and families")
	c.traceAgrees(nodePort("n1", 8081)[0]+"/udp", "it is published for tcp")
	c.traceAgrees(nodePort("n1", 8082)[1]+"/udp", "")
	c.traceAgrees(nodePort("n1", 8081)[1], "does not open it for IPv6")
	c.traceAgrees(nodePort("n1", 8084)[1], "has an IPv6 address")

	t.Log("a private port")
	c.sh("n1", "ip address add 10.77.0.1/16 dev eth0")
	c.sh(lab.Outside, "ip route add 10.77.0.1 dev eth0")
	c.awaitOutput("n1", "swarmnet probe get http://10.77.0.1:8083", "db")
	c.traceAgrees("10.77.0.1:8083", "admits only clients in that range")

	t.Log("the firewall, also that of another node")
	c.sh("n1", closeHost)
	c.traceAgrees(both[0], "rule 5 of chain in of table inet own: to admit all clients")
	c.traceAgrees(nodePort("n2", 8080)[0], "")
	c.sh("n1", fmt.Sprintf(`nft 'add element inet own friends { %s }
		insert rule inet own in ip saddr @friends tcp dport 8080 accept
		insert rule inet own in ip6 saddr @friends6 tcp dport 8080 accept
		insert rule inet own in ip6 saddr %s udp dport 8080 ct state new accept'`, client4, client6))
	c.traceAgrees(both[0], "")
	c.traceAgrees(both[1], "rule 8 of chain in")
	c.traceAgrees(both[0]+"/udp", "the policy of chain in")
	c.traceAgrees(both[1]+"/udp", "")
	c.sh("n2", closeHost)
	c.traceAgrees(nodePort("n2", 8080)[0], "rule 5 of chain in")
	c.says("n2", fmt.Sprint("trace ", client6, " ", both[1]), 0, "run the trace on that node") // n1's VTEP
	c.says("n2", fmt.Sprint("trace ", client4, " ", both[0]), 1, "run the trace on the node that has this address")
	c.sh("n1", "nft insert rule inet own in tcp dport 8080 limit rate over 1000/second drop")
	c.says("n1", fmt.Sprint("trace ", client4, " :8080"), 0, "it may be refused by rule 1 of chain in")
}
