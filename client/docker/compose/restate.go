package compose

import (
	"cmp"
	"slices"
	"strings"
)

// restate replaces the keys of a service that only Compose obeys by those with the same meaning in a stack. So the
// printed document needs no --compose.
func (d *Document) restate(s *node, job bool) {
	hasPolicy := s.get("deploy", "restart_policy") != nil || s.get("restart").str() != ""
	if !hasPolicy && !job {
		// Compose restarts nothing by default, but then a service would not survive its node.
		s.set("restart", "on-failure", "")
	}
	for _, link := range s.get("links").all() {
		if name, _, _ := strings.Cut(link.text, ":"); d.root.get("services", name) != nil {
			s.below("depends_on").below(name)
		}
	}
}

// hostNetworkKey is the network that stands for `network_mode: host`.
const hostNetworkKey = "network_mode.host"

// restateNetworkMode replaces the key network_mode of a service. The modes that close something are obeyed with and
// without --compose. The mode host opens all ports of a task, so it needs that flag.
// Swarm ignores it, which leaves the program unreachable.
func (d *Document) restateNetworkMode(s *node) {
	mode := s.get("network_mode")
	isDefault := isDefaultMode(mode)
	switch {
	case mode.str() == "":
	case mode.text == "host" && !d.r.Compose:
		if !d.joinsHostNetwork(s) {
			d.r.refuse(mode.Place, "Swarm ignores host, and obeying it opens all ports of the task: delete the key, "+
				"or ask for the host's network with --compose or an external network with the name host")
		}
	case isDefault && (s.get("networks") == nil || !d.r.Compose): // it takes the service out of another mode
		s.below("x-swarmnet").keys["network-mode"] = mode
	case s.get("networks") != nil:
		d.r.refuse(mode.Place, "a service has network_mode or networks: keep one")
	case mode.text == "host":
		s.below("networks").below(hostNetworkKey)
		d.root.below("networks").below(hostNetworkKey).set("name", "host", "").set("external", "true", "!!bool")
	case strings.HasPrefix(mode.text, containerPrefix):
		s.below("x-swarmnet").keys["network-mode"] = newText(mode.Place, d.ownerByContainerName(mode))
	default:
		s.below("x-swarmnet").keys["network-mode"] = mode
	}
	delete(s.keys, "network_mode")
}

// joinsHostNetwork reports whether a service asks for the host's network in the way that Swarm obeys.
func (d *Document) joinsHostNetwork(s *node) bool {
	return slices.ContainsFunc(s.get("networks").names(), func(key string) bool {
		n := d.root.get("networks", key)
		return n.get("external") != nil && cmp.Or(n.get("name").str(), n.get("external", "name").str(), key) == "host"
	})
}
