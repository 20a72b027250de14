package policy

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// WhyUnused explains why a client that a server's policy names cannot connect, or returns "". client is nil if there is
// no such service.
func WhyUnused(server model.ServiceSpec, client *model.ServiceSpec) string {
	isShared := func(a model.NetworkAttachment) bool {
		return slices.ContainsFunc(server.Networks, func(b model.NetworkAttachment) bool { return a.Network == b.Network })
	}
	switch {
	case client == nil:
		return "does not exist yet"
	case client.Name != server.Name && !slices.ContainsFunc(client.Networks, isShared):
		return "shares no network with " + server.Name
	}
	return ""
}
