package tables

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Limits of the tables. They keep the leader's rows within its quota on every node.
const (
	MaxRows  = 96000
	MaxBytes = 24 << 20
)

var (
	// ErrTooLarge means that the tables exceed their limits. They are withdrawn, and their header says why.
	ErrTooLarge = errors.New("the gossip tables exceed their limit")
	// ErrGap means that a delta does not continue the published tables. The next one must be complete.
	ErrGap = errors.New("the delta does not continue the published gossip tables")
)

// Publisher turns changes of the tables into changes of this node's gossip rows. The zero value is ready to use.
type Publisher struct {
	header  Header
	objects map[string]size
	total   size
}

// size is the room that rows take.
type size struct{ rows, bytes int }

// Header returns the header of the published tables.
func (p *Publisher) Header() Header { return p.header }

// Update returns the changes of rows for a delta. A delta from revision 0 replaces the tables. The changes must be
// published together, even if there is an error.
func (p *Publisher) Update(d wire.Delta) ([]gossip.Change, error) {
	complete := d.From == 0
	if !complete && (d.From != p.header.Revision || p.header.TooLarge) {
		return nil, ErrGap
	}
	cluster := d.Set.Cluster
	header := Header{Epoch: cluster.Epoch, Revision: d.Set.Revision, FeatureLevel: levelToFollow(cluster.FeatureLevel)}
	values, err := p.encodeObjects(d)
	if err == nil {
		if complete {
			p.addRemovals(values)
		}
		err = p.checkSize(values)
	}
	if err != nil {
		changes := p.removeAll()
		p.header, p.header.TooLarge = header, true
		return append(changes, p.header.change()), err
	}
	p.header = header
	return append(p.replace(values), header.change()), nil
}

// levelToFollow returns the feature level that a node needs to follow the tables of a cluster. Level 12 adds nothing
// that a follower reads. So workers of the previous release still follow the tables after the managers' upgrade.
func levelToFollow(clusterLevel uint32) uint32 {
	if clusterLevel == model.DataLevel {
		return clusterLevel - 1
	}
	return clusterLevel
}

// checkLimits returns an error if a node would refuse tables of this size.
func checkLimits(s size) error {
	if s.rows > MaxRows || s.bytes > MaxBytes {
		return fmt.Errorf("%w of %d rows or %d MiB", ErrTooLarge, MaxRows, MaxBytes>>20)
	}
	return nil
}

// Yield withdraws the tables if another manager has published newer ones. Until then, a former leader keeps them for
// the nodes that still lack them.
func (p *Publisher) Yield(newest Header) []gossip.Change {
	if p.header == (Header{}) || newest.Compare(p.header) <= 0 {
		return nil
	}
	p.header = Header{}
	return append(p.removeAll(), gossip.Change{Key: gossip.TablesHeaderKey, Deleted: true})
}

func (p *Publisher) removeAll() []gossip.Change {
	values := map[string][]byte{}
	p.addRemovals(values)
	return p.replace(values)
}

// addRemovals adds an empty value for each published object that has none.
func (p *Publisher) addRemovals(values map[string][]byte) {
	for name := range p.objects {
		if _, stays := values[name]; !stays {
			values[name] = nil
		}
	}
}

func sizeOf(object string, value []byte) size {
	rows := (len(value) + partSize - 1) / partSize
	return size{rows: rows, bytes: len(value) + rows*len(object)}
}

func (s size) replacing(was, is size) size {
	return size{rows: s.rows - was.rows + is.rows, bytes: s.bytes - was.bytes + is.bytes}
}

// checkSize returns an error if the tables would be too large with these values.
func (p *Publisher) checkSize(values map[string][]byte) error {
	total := p.total
	for name, value := range values {
		total = total.replacing(p.objects[name], sizeOf(name, value))
	}
	return checkLimits(total)
}

// replace returns the changes that give objects their new values. Deletions come first, because of the quota of rows.
func (p *Publisher) replace(values map[string][]byte) []gossip.Change {
	if p.objects == nil {
		p.objects = map[string]size{}
	}
	var deletions, updates []gossip.Change
	for name, value := range values {
		was, is := p.objects[name], sizeOf(name, value)
		for part := range is.rows {
			rest := value[part*partSize:]
			updates = append(updates, gossip.Change{Key: partKey(name, part), Value: rest[:min(len(rest), partSize)]})
		}
		for part := is.rows; part < was.rows; part++ {
			deletions = append(deletions, gossip.Change{Key: partKey(name, part), Deleted: true})
		}
		p.total, p.objects[name] = p.total.replacing(was, is), is
		if is.rows == 0 {
			delete(p.objects, name)
		}
	}
	return slices.Concat(deletions, updates)
}

// encodeObjects returns the values of the objects that a delta names. Those of removed objects are empty.
func (p *Publisher) encodeObjects(d wire.Delta) (map[string][]byte, error) {
	changed := d.Set
	objects := len(changed.Nodes) + len(changed.Networks) + len(changed.Services) + len(changed.Endpoints)
	if err := checkLimits(size{rows: objects}); err != nil {
		return nil, err // without the cost of encoding them
	}
	values := map[string][]byte{}
	addEmpty(values, nodePrefix, d.RemovedNodes)
	addEmpty(values, networkPrefix, d.RemovedNetworks)
	addEmpty(values, servicePrefix, d.RemovedServices)
	addEmpty(values, endpointPrefix, d.RemovedEndpoints)

	var errs []error
	add := func(name string, object model.AssignmentSet) {
		m := wire.AssignmentSetToProto(object)
		if name != settingsObject {
			m.Cluster = nil
		}
		value, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
		values[name], errs = value, append(errs, err)
	}
	// The rest of the cluster's view stays out, above all its keys.
	add(settingsObject, model.AssignmentSet{Cluster: model.ClusterView{
		Encryption: changed.Cluster.Encryption, EncryptedSubnets: changed.Cluster.EncryptedSubnets,
	}})
	for id, n := range changed.Nodes {
		add(nodePrefix+string(id), model.AssignmentSet{Nodes: only(id, n)})
	}
	for id, n := range changed.Networks {
		n.Spec.Labels = agentLabels(n.Spec.Labels)
		add(networkPrefix+string(id), model.AssignmentSet{Networks: only(id, n)})
	}
	for id, v := range changed.Services {
		add(servicePrefix+string(id), model.AssignmentSet{Services: only(id, redactService(v))})
	}
	for id, ep := range changed.Endpoints {
		add(endpointPrefix+string(id), model.AssignmentSet{Endpoints: only(id, ep)})
	}
	return values, errors.Join(errs...)
}

func addEmpty[ID ~string](values map[string][]byte, prefix string, ids []ID) {
	for _, id := range ids {
		values[prefix+string(id)] = nil
	}
}

func only[ID comparable, V any](id ID, v V) map[ID]V { return map[ID]V{id: v} }

// redactService removes the free text that agents do not read, because every node gets the tables. Labels may have
// passwords for a proxy, and the status of an update may quote a task's output.
func redactService(v model.Service) model.Service {
	v.Spec.Labels, v.Spec.DockerForm, v.Update = agentLabels(v.Spec.Labels), "", model.UpdateStatus{}
	if run := v.Spec.Task.RunOf; run != nil {
		v.Spec.Task.RunOf = new(*run)
		v.Spec.Task.RunOf.Labels = agentLabels(run.Labels)
	}
	return v
}

// agentLabels returns the labels that affect a node's desired state.
func agentLabels(all map[string]string) map[string]string {
	labels := maps.Clone(all)
	maps.DeleteFunc(labels, func(key, _ string) bool { return key != dnsnames.LabelStack && key != ownlabels.Compose })
	return labels
}
