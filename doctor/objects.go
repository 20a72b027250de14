package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// Objects has a running daemon's facts about networks, services and sandboxes.
type Objects struct {
	// Names has their names by kind, such as "services".
	Names map[string][]string
	// Spared are the published ports at each loopback address that is left to another program.
	Spared []ingress.PortKey
	// Private says where the private ports are open.
	Private   []ingress.PrivateRange
	Leftovers []driver.Leftover
	// Slots has the problem of each slot that waits. Only managers know them.
	Slots []model.ServiceProblem
}

// ambiguousNames reports names that differ only in case, which older versions have accepted.
func ambiguousNames(f Facts) []Finding {
	var out []Finding
	for _, kind := range slices.Sorted(maps.Keys(f.Objects.Names)) {
		seen := map[string]string{}
		for _, name := range slices.Sorted(slices.Values(f.Objects.Names[kind])) {
			if other, ok := seen[strings.ToLower(name)]; ok && other != name {
				found := fmt.Sprintf("the %s %s and %s differ only in case, so DNS cannot tell them apart", kind, other, name)
				out = append(out, Finding{"names", Wrong, found, "create one of them again under another name"})
			}
			seen[strings.ToLower(name)] = name
		}
	}
	return out
}

func sparedPorts(f Facts) []Finding {
	var out []Finding
	for _, k := range f.Objects.Spared {
		found := fmt.Sprintf("port %d/%s is not published on %s, where another program already listens", k.Published,
			k.Protocol, k.HostIP)
		out = append(out, Finding{"loopback-ports", Note, found, ""})
	}
	return out
}

func leftovers(f Facts) []Finding {
	var out []Finding
	for _, l := range f.Objects.Leftovers {
		out = append(out, Finding{"cni", Wrong,
			fmt.Sprintf("the CNI plugins fail to release container %s (attempt %d): %s", model.ShortID(l.Sandbox),
				l.Attempts, l.Why),
			"repair the plugin; once the container is removed, the daemon retries within an hour and at its start. To give up: rm " + l.File})
	}
	return out
}

func waitingSlots(f Facts) (out []Finding) {
	for _, p := range f.Objects.Slots {
		out = append(out, WaitingSlot(p))
	}
	return out
}

// WaitingSlot returns the finding for a slot that waits for its node or for a decision.
func WaitingSlot(p model.ServiceProblem) Finding {
	why := p.Why()
	f := Finding{"slots", Wrong, why.WithoutAdvice(p.Reason), why.Advice}
	if why.Code == model.CauseAwaitsNode {
		f.Cure = "bring the node back; or " + f.Cure
	}
	return f
}
