package records

import "github.com/swarmnet/swarmnet"

// fallbackKey begins the keys of fallback aliases, which package dnsnames defines. They rank below all names but
// hostnames. Like hostKey, it occurs in no query.
const fallbackKey = "fallback "

// homeKey begins the keys that mark a fallback on a network of its own stack. The clients there mean that service, so
// their later networks do not hide it.
const homeKey = "home "

// keyOf returns the key under which a name of a service is found on the given networks.
func (r *Records) keyOf(networks []swarmnet.NetworkID, name string) string {
	for _, id := range networks {
		switch z := r.zones[id]; {
		case z == nil:
		case z.find(name) != nil:
			return name
		case z.find(homeKey+name) != nil:
			return fallbackKey + name
		}
	}
	if _, regular := r.lookup(networks, name); regular {
		return name
	}
	return fallbackKey + name
}
