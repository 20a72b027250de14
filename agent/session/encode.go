package session

import (
	"errors"
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// encoder encodes successive sets without the contents of secrets. It encodes each object as a message of its own, and
// only if it has changed. Protocol Buffers decode concatenated messages as one with all their elements. The zero value
// is ready to use.
type encoder struct {
	nodes     pieces[model.NodeID, model.Node]
	networks  pieces[model.NetworkID, model.Network]
	services  pieces[model.ServiceID, model.Service]
	endpoints pieces[model.EndpointID, model.PeerEndpoint]
	tasks     pieces[model.TaskID, model.Task]
	size      int // of the last result
}

// pieces has the encoded objects of a map.
type pieces[K comparable, V any] struct {
	from    map[K]V
	encoded map[K][]byte
}

// encode returns a set as a swarmnet.v1.Assignments.
func (e *encoder) encode(set model.AssignmentSet) ([]byte, error) {
	rest := set
	rest.Nodes, rest.Networks, rest.Services, rest.Endpoints, rest.Tasks = nil, nil, nil, nil, nil
	m := wire.AssignmentSetToProto(rest)
	withoutContents(m)
	out, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, 0, e.size+e.size/16), m)
	var one model.AssignmentSet
	err = errors.Join(err,
		e.nodes.add(&out, set.Nodes, &one, &one.Nodes),
		e.networks.add(&out, set.Networks, &one, &one.Networks),
		e.services.add(&out, set.Services, &one, &one.Services),
		e.endpoints.add(&out, set.Endpoints, &one, &one.Endpoints),
		e.tasks.add(&out, set.Tasks, &one, &one.Tasks))
	e.size = len(out)
	return out, err
}

// withoutContents removes the contents of secrets. Their names stay, so that a task still waits for its login.
func withoutContents(m *pb.Assignments) {
	for _, s := range m.GetSecrets() {
		s.Versions = nil
	}
}

// add appends the objects of all to out. field is their map in the empty set one.
func (p *pieces[K, V]) add(out *[]byte, all map[K]V, one *model.AssignmentSet, field *map[K]V) (err error) {
	from := p.from
	p.from = nil // in case of an error
	if p.encoded == nil {
		p.encoded = map[K][]byte{}
	}
	maps.DeleteFunc(p.encoded, func(k K, _ []byte) bool {
		_, there := all[k]
		return !there
	})
	for k, v := range all {
		if was, had := from[k]; !had || !model.Copies(&was, &v) {
			*field = map[K]V{k: v}
			m := wire.AssignmentSetToProto(*one)
			*field, m.Cluster = nil, nil
			if p.encoded[k], err = proto.Marshal(m); err != nil {
				return err
			}
		}
		*out = append(*out, p.encoded[k]...)
	}
	p.from = all
	return nil
}
