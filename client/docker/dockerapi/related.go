package dockerapi

import (
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// related has the objects that the services or tasks of one page refer to.
type related struct {
	networks  map[model.NetworkID]model.Network
	secretIDs map[secretName]string
}

type secretName struct {
	kind model.SecretKind
	name string
}

func newRelated() related {
	return related{map[model.NetworkID]model.Network{}, map[secretName]string{}}
}

func (r related) needNetwork(id model.NetworkID) { r.networks[id] = model.Network{ID: id} }

func (r related) needSecrets(t model.TaskSpec) {
	for _, ref := range t.Secrets {
		r.secretIDs[secretName{ref.Kind, ref.Name}] = string(ref.Version)
	}
}

// secretID returns the id of a secret. Specs have that of a version, which Docker's clients do not know.
func (r related) secretID(kind model.SecretKind, name string) string {
	return r.secretIDs[secretName{kind, name}]
}

// read gets the objects that are needed. Proxies ask for the tasks of each service, so it avoids whole lists.
func (r related) read(c *call, control pb.ControlClient) error {
	var ids []string
	for id := range r.networks {
		ids = append(ids, string(id))
	}
	if len(ids) > 0 {
		req := &pb.ListNetworksRequest{IdPrefixes: ids, PageSize: pageSize}
		if err := eachPage(c.ctx, control.ListNetworks, req, &req.PageToken, r.takeNetworks); err != nil {
			return err
		}
	}
	names := map[model.SecretKind][]string{}
	for key := range r.secretIDs {
		names[key.kind] = append(names[key.kind], key.name)
	}
	for _, kind := range slices.Sorted(maps.Keys(names)) {
		req := &pb.ListSecretsRequest{
			Kind: wire.SecretKindToProto(kind), AnyOf: &pb.Selector{Names: names[kind]}, PageSize: pageSize,
		}
		err := eachPage(c.ctx, control.ListSecrets, req, &req.PageToken, func(page *pb.ListSecretsResponse) error {
			for _, s := range page.GetSecrets() {
				r.secretIDs[secretName{kind, s.GetName()}] = s.GetId()
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (r related) takeNetworks(page *pb.ListNetworksResponse) error {
	networks, err := ordered.Convert(page.GetNetworks(), wire.NetworkFromProto)
	for _, n := range networks {
		if _, needed := r.networks[n.ID]; needed {
			r.networks[n.ID] = n
		}
	}
	return err
}
