package records

import (
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// The key of a name in a zone begins with its rank. No query has these texts, because a space in a name is escaped.
const (
	regularKey  = ""
	fallbackKey = "fallback " // see package dnsnames
	hostKey     = "host "     // a service that gives its own name to its tasks keeps its virtual address
	stoppedKey  = "stopped "  // these names have no address, and only keep a query from going elsewhere
)

var ranks = []string{regularKey, fallbackKey, hostKey, stoppedKey}

// ownKey begins a second key of each name of a stack or project. Its entry has no address of another's service.
func ownKey(deployment string) string { return "of " + strings.ToLower(deployment) + " " }

// Client is the sandbox that asks for a name.
type Client struct {
	Networks   []model.NetworkID // in order of preference
	Deployment string            // see dnsnames.Deployment
}

// match is the entry that a name means, with its zone. The entry is nil if the name is unknown.
type match struct {
	*entry
	zone *zone
}

// resolve finds the entry of a name for all types of records. The names of the client's own stack or project come
// first, then the rank decides, and then the order of the networks.
func (r *Records) resolve(c Client, name string) match {
	if c.Deployment != "" {
		if m := r.resolveByRank(c.Networks, ownKey(c.Deployment), name); m.entry != nil {
			return m
		}
	}
	return r.resolveByRank(c.Networks, "", name)
}

func (r *Records) resolveByRank(networks []model.NetworkID, prefix, name string) match {
	for _, rank := range ranks {
		if m := find(r.zones, networks, prefix+rank+name); m.entry != nil {
			return m
		}
	}
	return find(r.stopped, networks, prefix+stoppedKey+name)
}

// find returns the entry of a key on the first network that has it. KEY.NETWORK selects one network.
func find(zones map[model.NetworkID]*zone, networks []model.NetworkID, key string) match {
	for _, id := range networks {
		if z := zones[id]; z != nil {
			if e := z.find(key); e != nil {
				return match{e, z}
			}
		}
	}
	for _, id := range networks {
		if z := zones[id]; z != nil {
			if bare, ok := strings.CutSuffix(key, z.suffix); ok && z.find(bare) != nil {
				return match{z.find(bare), z}
			}
		}
	}
	return match{}
}
