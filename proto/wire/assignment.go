package wire

import (
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// AssignmentSetToProto converts an assignment set. The objects are ordered by id, so that equal sets have equal
// messages.
func AssignmentSetToProto(a model.AssignmentSet) *pb.Assignments {
	return &pb.Assignments{
		Revision: a.Revision, TablesRevision: a.TablesRevision, Cluster: ClusterViewToProto(a.Cluster), Self: string(a.Self),
		Nodes:     sorted(a.Nodes, NodeToProto),
		Networks:  sorted(a.Networks, NetworkToProto),
		Services:  sorted(a.Services, assignedServiceTo),
		Endpoints: sorted(a.Endpoints, PeerEndpointToProto),
		Tasks:     sorted(a.Tasks, TaskToProto),
		Secrets:   sorted(a.Secrets, SecretToProto),
	}
}

// AssignmentSetFromProto converts an assignment set. The maps in the result are never nil. It returns an error for
// objects without an id and for duplicates.
func AssignmentSetFromProto(m *pb.Assignments) (model.AssignmentSet, error) {
	return decode((*decoder).assignmentSet, m)
}

func (d *decoder) assignmentSet(m *pb.Assignments) model.AssignmentSet {
	return model.AssignmentSet{
		Revision: m.GetRevision(), TablesRevision: m.GetTablesRevision(),
		Cluster: d.clusterView(m.GetCluster()), Self: model.NodeID(m.GetSelf()),
		Nodes:     byID(d, "node", m.GetNodes(), (*decoder).node, func(n model.Node) model.NodeID { return n.ID }),
		Networks:  byID(d, "network", m.GetNetworks(), (*decoder).network, func(n model.Network) model.NetworkID { return n.ID }),
		Services:  byID(d, "service", m.GetServices(), (*decoder).assignedService, func(s model.Service) model.ServiceID { return s.ID }),
		Endpoints: byID(d, "endpoint", m.GetEndpoints(), (*decoder).peerEndpoint, func(e model.PeerEndpoint) model.EndpointID { return e.ID }),
		Tasks:     byID(d, "task", m.GetTasks(), (*decoder).task, func(t model.Task) model.TaskID { return t.ID }),
		Secrets: byID(d, "secret", m.GetSecrets(), (*decoder).secret,
			func(s model.Secret) model.SecretID { return s.ID }),
	}
}

// assignedServiceTo converts a service for a node. The number of a private port moves to a field that older nodes do not
// know, so they open nothing, but still serve the port's tasks. This holds wherever they read a set: in their session, in
// the gossip tables, and in the files that a newer daemon has left before a downgrade.
func assignedServiceTo(s model.Service) *pb.Service {
	m := ServiceToProto(s)
	for _, p := range m.GetPorts() {
		if p.GetPrefixLen() != 0 {
			p.PrivatePublished, p.Published = p.GetPublished(), 0
		}
	}
	return m
}

func (d *decoder) assignedService(m *pb.Service) model.Service {
	s := d.service(m)
	for i, p := range s.Ports {
		if p.IsPrivate() {
			s.Ports[i].Published = d.port("port.private_published", m.GetPorts()[i].GetPrivatePublished())
		}
	}
	return s
}

func DeltaToProto(v Delta) *pb.AssignmentDelta {
	return &pb.AssignmentDelta{
		From: v.From, Set: AssignmentSetToProto(v.Set),
		RemovedNodes: convert[string](v.RemovedNodes), RemovedNetworks: convert[string](v.RemovedNetworks),
		RemovedServices: convert[string](v.RemovedServices), RemovedEndpoints: convert[string](v.RemovedEndpoints),
		RemovedTasks: convert[string](v.RemovedTasks), RemovedSecrets: convert[string](v.RemovedSecrets),
	}
}

func DeltaFromProto(m *pb.AssignmentDelta) (Delta, error) {
	set, err := AssignmentSetFromProto(m.GetSet())
	if err != nil {
		return Delta{}, err
	}
	return Delta{
		From: m.GetFrom(), Set: set,
		RemovedNodes: convert[model.NodeID](m.GetRemovedNodes()), RemovedNetworks: convert[model.NetworkID](m.GetRemovedNetworks()),
		RemovedServices: convert[model.ServiceID](m.GetRemovedServices()), RemovedEndpoints: convert[model.EndpointID](m.GetRemovedEndpoints()),
		RemovedTasks:   convert[model.TaskID](m.GetRemovedTasks()),
		RemovedSecrets: convert[model.SecretID](m.GetRemovedSecrets()),
	}, nil
}

func convert[To, From ~string](in []From) []To {
	return each(in, func(s From) To { return To(s) })
}

func sorted[K ~string, T, M any](in map[K]T, f func(T) M) []M {
	return each(slices.Sorted(maps.Keys(in)), func(k K) M { return f(in[k]) })
}

func byID[K ~string, T, M any](d *decoder, what string, in []M, f func(*decoder, M) T, id func(T) K) map[K]T {
	out := make(map[K]T, len(in))
	for _, m := range in {
		v := f(d, m)
		k := id(v)
		if _, twice := out[k]; twice {
			d.fail("%s %s is there twice", what, k)
		}
		if k == "" {
			d.fail("a %s has no id", what)
		}
		out[k] = v
	}
	return out
}
