package e2e

import (
	"strings"
	"testing"
)

// A range of an egress policy may contain a gateway by accident. The kernel, trace and flows must agree that it does not
// open the host.
func TestE2EEgressThroughTheGateway(t *testing.T) {
	long(t)
	t.Parallel()
	c := newPolicyLab(t)
	c.serveOutside("n2", 9090)
	c.do("network create -d overlay --subnet 10.8.0.0/24 --ipv6 --subnet fd00:8::/64 office")
	free := c.service("free", policyOnWorker+policyHostPort+"--network office")[0]
	shop := c.service("shop", policyOnWorker+"--network office --allow-to 10.0.0.0/8,fd00::/16")[0]
	host, published := []string{"10.8.0.1:9090", "[fd00:8::1]:9090"}, "10.8.0.1:8090"
	c.allowed(free, append(host, published)...)
	c.says("n1", "trace free.1 "+host[0], 0, "leads to this host")

	c.unanswered(shop, append(host, published)...)
	c.says("n1", "trace shop.1 "+host[0], 1, "an allowed range does not include the host")
	c.flowsAre("--by-service --filter from=shop", flowCounts{}.
		add("shop", "n2", 9090, "refused", 2).add("shop", "n2", 8090, "refused", 1))

	c.do("service update shop --allow-to-add " + strings.Join(host, ","))
	c.allowed(shop, host...)
	c.unanswered(shop, published)
	c.says("n1", "trace shop.1 "+host[1], 0, "shop may connect to")
	c.do("service update shop --allow-to 0.0.0.0/0")
	c.allowed(shop, host[0], published)
	c.unanswered(shop, host[1])
}
