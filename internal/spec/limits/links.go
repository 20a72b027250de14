package limits

import (
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Links returns as many of a node's links and parents as the managers store.
func Links(links []model.HostLink, parents map[string]string) (some []model.HostLink, named map[string]string) {
	const most, mostAddrs, longestName = 32, 8, 63
	for _, l := range links {
		if len(some) < most && len(l.Name) <= longestName {
			l.Addrs = l.Addrs[:min(len(l.Addrs), mostAddrs)]
			some = append(some, l)
		}
	}
	named = maps.Clone(parents)
	for i, name := range slices.Sorted(maps.Keys(parents)) {
		if i >= most || max(len(name), len(parents[name])) > longestName {
			delete(named, name)
		}
	}
	return some, named
}
