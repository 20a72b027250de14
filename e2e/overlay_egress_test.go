package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// serveOutside starts servers on ports of a host of the lab, and waits for them.
func (c policyLab) serveOutside(node string, ports ...uint16) {
	c.t.Helper()
	for _, port := range ports {
		c.start(node, "whoami", "--port", fmt.Sprint(port))
		c.allowed(policyClient{node: "n2"}, inBothFamilies(node, port)...)
	}
}

// TestE2EEgressOnEveryWay shows that an egress policy decides on other hosts, the own host and published ports, in both
// families, and that the service's networks and clients are not affected.
func TestE2EEgressOnEveryWay(t *testing.T) {
	slow(t)
	c := newPolicyLab(t)
	c.serveOutside(lab.Outside, 9090, 9091)
	c.serveOutside("n2", 9090)
	free := c.service("free", policyOnWorker+policyHostPort+"--network app")[0]
	shop := c.service("shop", policyOnWorker+policyMeshPort+"--network app --allow-to none")[0]
	listed, other := inBothFamilies(lab.Outside, 9090), inBothFamilies(lab.Outside, 9091)
	c.allowed(shop, c.vipsAt80("free")...)
	c.allowed(policyClient{node: lab.Outside}, append(inBothFamilies("n1", 8080), inBothFamilies("n2", 8080)...)...)
	c.allowed(free, other...)
	c.says("n1", "service policy suggest --egress shop", 0, "--allow-to none")

	c.unanswered(shop, listed...)
	c.says("n1", "trace shop.1 "+listed[0], 1, "--allow-to-add "+listed[0]+" shop")
	c.do("service update shop " + c.do("service policy suggest --egress --include-refused shop"))
	c.connect(shop, listed...)
	c.unanswered(shop, other...)
	c.flowsAre("--by-service --filter from=shop --filter to=outside", flowCounts{}.
		add("shop", "outside", 9090, "refused", 2).add("shop", "outside", 9090, "accepted", 2).
		add("shop", "outside", 9091, "refused", 2))
	c.says("n1", "trace shop.1 "+listed[1], 0, "shop may connect to")

	nodes := slices.Concat(inBothFamilies("n2", 8090), inBothFamilies("n1", 8080),
		[]string{"169.254.77.1:9090", "[fd00:5377:6d00::1]:9090"})
	c.allowed(free, nodes...)
	c.unanswered(shop, nodes...)
	c.says("n1", "trace shop.1 :8090", 1, "refused by the egress policy")
	c.do("service update shop --allow-to-rm " + listed[1] + " --allow-to-add " + strings.Join(nodes, ","))
	c.allowed(shop, append(nodes, listed[0])...)
	c.unanswered(shop, listed[1])
	c.says("n1", "__complete service update shop --allow-to-rm 169", 0, "169.254.77.1:9090")

	for line, piece := range map[string]string{
		"shop --allow-to example.com:443": "not an address", "shop --allow-to-add any": "only --allow-to",
		"shop --allow-to-rm 192.0.2.99": "no such destination", "free --allow-to-add 192.0.2.99": "no egress policy",
	} {
		c.refused("n1", 2, []string{piece}, strings.Fields("service update "+line)...)
	}
	c.says("n1", "service update shop --container-label-add swarmnet.allow-to=none", 1, "no effect on the containers")
	c.says("n1", "service create --network host --allow-to none -- true", 1, "cannot have --allow-to")
	c.do("service create --name bare --network host -- sleep 1000")
	c.says("n1", "service update bare --network-rm host --network-add app --allow-to none", 1, "still on network host")
	c.do("service update shop --allow-to any")
	c.allowed(shop, other...)
}

// TestE2EEgressOverTime follows a policy through the first packet, a rollback, damage and restarts of the daemon.
func TestE2EEgressOverTime(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "nft", "nsenter")
	c := newPolicyLab(t)
	c.serveOutside(lab.Outside, 9090)
	server := at6(lab.Addr(lab.Outside), 9090)
	c.sh("n1", "swarmnet service create --name first --replicas 4 --allow-to none -- "+
		"sh -c 'swarmnet probe get http://"+server+"; exec sleep 1000'")
	c.scriptSays("n1", "swarmnet service logs first 2>&1 | grep -c 'connection refused'", "4")
	c.do("service rm first")

	c.service("shop", policyOnWorker) // without a network, only the policy brings the service to the node
	c.do("service update shop --env-add A=1 --allow-to " + server)
	c.do("service update shop --allow-to-rm " + server)
	c.do("service rollback shop")
	id := strings.TrimSpace(c.do("service ps -q --no-trunc --filter desired-state=running shop"))
	shop, nft := policyClient{"n2", id}, "nsenter --net=/run/swarmnet/netns/fabric nft "
	ask := "nsenter --net=/run/swarmnet/netns/sb-" + id + " swarmnet probe ask http://" + server
	c.sh("n2", ask, "connection refused")
	c.sh("n2", nft+"flush chain inet swarmnet_egress forward")
	c.scriptSays("n2", ask, "connection refused")
	c.succeeds(c.Stop("n2", true))
	c.sh("n2", ask, "connection refused")
	c.do("service update -d shop --allow-to " + server)
	c.succeeds(c.Start(t.Context(), "n2"))
	c.scriptSays("n2", ask, lab.Addr("n2").String())
	c.awaitScript(script{node: "n2", text: "swarmnet diff"})
	c.sh("n2", nft+"list table inet swarmnet_egress", "9090")
	c.do("service update shop --allow-to any")
	c.allowed(shop, server)
	nothingLeft := "(" + nft + "list tables; ls /run/swarmnet) >/run/left; absent egress /run/left"
	c.awaitScript(script{node: "n2", text: nothingLeft})

	// A table in the task's namespace that the daemon cannot change does not hold the egress policy up.
	inTask := "nsenter --net=/run/swarmnet/netns/sb-" + id + " nft "
	c.startCommand("n2", "sh", "-c",
		"(echo 'add table inet swarmnet_policy { flags owner; }'; sleep 1000) | "+inTask+"-i >/dev/null")
	c.scriptSays("n2", inTask+"list tables", "swarmnet_policy")
	c.do("service update -d shop --allow-from shop --allow-to none")
	c.scriptSays("n2", ask, "connection refused")
	c.do("service rm shop")

	s := stacks{c.cluster, t.TempDir()}
	const deploy = "swarmnet stack deploy -c stack.yml s; swarmnet service inspect --format '{{.Spec.AllowTo}}' s_a"
	s.file("stack.yml", "services: {a: {image: "+pinnedImage+
		", deploy: {replicas: 0, labels: {swarmnet.allow-to: '192.0.2.7:443, 10.1.0.0/16'}}}}")
	s.run(0, deploy, "[10.1.0.0/16 192.0.2.7:443]")
	s.keeps(0, deploy)
	s.file("stack.yml", "services: {a: "+idleService+"}")
	s.keeps(0, deploy, "keeps its egress policy", "[10.1.0.0/16 192.0.2.7:443]")
}
