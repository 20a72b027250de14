package records

import (
	"strings"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/spec/changes"
)

// addHostnames adds the hostnames of endpoints. While a task is being replaced, its hostname leads to the task that
// should run, or else to the one that is stopping.
func (r *Records) addHostnames(set swarmnet.AssignmentSet, eps []swarmnet.PeerEndpoint) {
	type claim struct {
		by      changes.Owner
		network swarmnet.NetworkID
		name    string
	}
	rank := func(ep swarmnet.PeerEndpoint) (claim, int) {
		c := claim{changes.OwnerOf(ep.Service, ep.Task), ep.Network, strings.ToLower(ep.Hostname)}
		switch ep.Desired {
		case swarmnet.DesireRunning:
			return c, 2
		case swarmnet.DesireReady:
			return c, 0
		}
		return c, 1
	}
	best := map[claim]int{}
	for _, ep := range eps {
		c, n := rank(ep)
		best[c] = max(best[c], n)
	}
	for _, ep := range eps {
		if c, n := rank(ep); n == best[c] {
			r.zones[ep.Network].add(claimantOf(set, ep), hostKey+c.name, false, addresses(ep)...)
		}
	}
}
