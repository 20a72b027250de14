package records

import (
	"strings"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
)

// The key of a name in a zone begins with its rank. No query has these texts, because a space in a name is escaped.
const (
	serviceKey  = "service " // a service's own name, which is unique in the cluster
	regularKey  = ""
	fallbackKey = "fallback " // see package dnsnames
	hostKey     = "host "     // a service that gives its own name to its tasks keeps its virtual address
	stoppedKey  = "stopped "  // these names have no address, and only keep a query from going elsewhere
)

// ranks has those after serviceKey.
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
	if m := find(r.zones, r.upToStackKey(networks, prefix+regularKey+name), prefix+serviceKey+name); m.entry != nil {
		return m
	}
	for _, rank := range ranks {
		if m := find(r.zones, networks, prefix+rank+name); m.entry != nil {
			return m
		}
	}
	return find(r.stopped, networks, prefix+stoppedKey+name)
}

// upToStackKey drops the networks after the first on which an entry has isStackKey. So a client that has joined
// shop_default first gets shop_db for db, even if a later network has a service db.
func (r *Records) upToStackKey(networks []model.NetworkID, key string) []model.NetworkID {
	for i, id := range networks {
		if z := r.zones[id]; z != nil {
			if e := z.find(key); e != nil && e.isStackKey {
				return networks[:i+1]
			}
		}
	}
	return networks
}

// keyOnOwnNetwork returns the key of a stack's service if the network is that stack's, or else "". A key with an
// underscore does not count, because it may be the full name of another stack's service.
func (z *zone) keyOnOwnNetwork(s *model.ServiceSpec) string {
	stack := dnsnames.ScopeOf(s.Name, s.Labels)
	key := strings.TrimPrefix(s.Name, stack+"_")
	if stack == "" || strings.Contains(key, "_") || !strings.HasPrefix(z.suffix, "."+strings.ToLower(stack)+"_") {
		return ""
	}
	return key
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
