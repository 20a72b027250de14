package doctor

import (
	"fmt"

	"github.com/swarmnet/swarmnet/model"
)

// BehindRouter returns the finding for a node to which others cannot connect. may is false if no router explains that.
func BehindRouter(n model.Node) (f Finding, may bool) {
	d := n.Description
	return Finding{
		Check: "nat", Verdict: Wrong,
		Found: fmt.Sprintf("%s is behind a NAT router: it connects from %s, and other nodes cannot reach it at %s",
			n.Name(), d.SeenFrom, d.GossipAddr.Addr()),
		Cure: "run `swarmnet cluster leave` on it, and join it as a worker with --outbound-only",
	}, d.SeenFrom.IsValid() && !d.OutboundOnly
}
