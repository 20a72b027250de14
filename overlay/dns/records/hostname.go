package records

import (
	"strings"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
)

// addHostnames adds the hostnames of endpoints. While a task is being replaced, its hostname leads to the task that
// should run, or else to the one that is stopping.
func (r *Records) addHostnames(set model.AssignmentSet, eps []model.PeerEndpoint) {
	type claim struct {
		by      changes.Owner
		network model.NetworkID
		name    string
	}
	rank := func(ep model.PeerEndpoint) (claim, int) {
		c := claim{changes.OwnerOf(ep.Service, ep.Task), ep.Network, strings.ToLower(ep.Hostname)}
		switch ep.Desired {
		case model.DesireRunning:
			return c, 2
		case model.DesireReady:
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
