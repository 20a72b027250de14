package dockerapi

import (
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// related has the objects that the services or tasks of one answer refer to.
type related struct {
	networks  map[swarmnet.NetworkID]swarmnet.Network
	secretIDs map[secretName]string
}

type secretName struct {
	kind swarmnet.SecretKind
	name string
}

func newRelated() related {
	return related{map[swarmnet.NetworkID]swarmnet.Network{}, map[secretName]string{}}
}

func (r related) needNetwork(id swarmnet.NetworkID) { r.networks[id] = swarmnet.Network{ID: id} }

func (r related) needSecrets(t swarmnet.TaskSpec) {
	for _, ref := range t.Secrets {
		r.secretIDs[secretName{ref.Kind, ref.Name}] = string(ref.Version)
	}
}

// secretID returns the id of a secret. Specs have that of a version, which Docker's clients do not know.
func (r related) secretID(kind swarmnet.SecretKind, name string) string {
	return r.secretIDs[secretName{kind, name}]
}

// few returns the values for a filter of the gRPC API. If there are many, it is cheaper to get all objects.
func few(values []string) []string {
	if len(values) > 16 {
		return nil
	}
	return values
}

// read gets the objects that are needed. Proxies ask for the tasks of each service, so it avoids whole lists.
func (r related) read(c *call, control pb.ControlClient) error {
	var ids []string
	for id := range r.networks {
		ids = append(ids, string(id))
	}
	if len(ids) > 0 {
		list, err := control.ListNetworks(c.ctx, &pb.ListNetworksRequest{IdPrefixes: few(ids)})
		if err != nil {
			return err
		}
		networks, err := fromProto(list.GetNetworks(), wire.NetworkFromProto)
		if err != nil {
			return err
		}
		for _, n := range networks {
			r.networks[n.ID] = n
		}
	}
	names := map[swarmnet.SecretKind][]string{}
	for key := range r.secretIDs {
		names[key.kind] = append(names[key.kind], key.name)
	}
	for _, kind := range slices.Sorted(maps.Keys(names)) {
		list, err := control.ListSecrets(c.ctx,
			&pb.ListSecretsRequest{Kind: wire.SecretKindToProto(kind), NamePrefixes: few(names[kind])})
		if err != nil {
			return err
		}
		for _, s := range list.GetSecrets() {
			r.secretIDs[secretName{kind, s.GetName()}] = s.GetId()
		}
	}
	return nil
}
