package tables

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Gossip has the batches that a node stores: see gossip.Table.Since.
type Gossip interface {
	Since(owner model.NodeID, have gossip.Head) []*gossip.Signed
}

// ErrNewerLevel means that the tables may have settings which this version would ignore, such as a limit of a port.
var ErrNewerLevel = errors.New("the gossip tables have a feature level that this node does not support")

// Offer names the tables of one manager. The zero value stands for no tables.
type Offer struct {
	Manager model.NodeID
	Header
}

// Err returns the reason why the header rules these tables out, or nil.
func (o Offer) Err() error {
	switch {
	case o.TooLarge:
		return ErrTooLarge
	case o.FeatureLevel > version.FeatureLevel:
		return ErrNewerLevel
	}
	return nil
}

// Reader reads the managers' tables from the gossip. Each call costs only as much as the batches that have arrived since
// the last one. The zero value is ready to use.
type Reader struct {
	nodes    map[model.NodeID]model.Node // of the last call of Newest
	managers map[model.NodeID]*cursor
	decoded  *decodedTables // nil until Read is called
}

// cursor is a position in the batches of a manager.
type cursor struct {
	head   gossip.Head
	header Header
}

// advance returns the batches after the cursor, and moves it to their end.
func (c *cursor) advance(g Gossip, manager model.NodeID) []*gossip.Signed {
	batches := g.Since(manager, c.head)
	for _, s := range batches {
		c.head = gossip.Head{Version: s.Batch.Version, Seq: s.Batch.To}
		c.header = headerAfter(c.header, &s.Batch)
	}
	return batches
}

// Newest returns the newest tables of a set's epoch, without decoding them. It considers only the managers in the set,
// so a worker cannot draw the traffic of others.
func (r *Reader) Newest(g Gossip, set model.AssignmentSet) (newest Offer) {
	r.listManagers(set.Nodes)
	for id, c := range r.managers {
		c.advance(g, id)
		if c.header == (Header{}) || c.header.Epoch != set.Cluster.Epoch {
			continue
		}
		order := c.header.Compare(newest.Header)
		winsTie := order == 0 && id < newest.Manager // so that the choice does not depend on the order of a map
		if order > 0 || winsTie {
			newest = Offer{Manager: id, Header: c.header}
		}
	}
	return newest
}

func (r *Reader) listManagers(nodes map[model.NodeID]model.Node) {
	if reflect.ValueOf(nodes).Pointer() == reflect.ValueOf(r.nodes).Pointer() {
		return
	}
	former := r.managers
	r.nodes, r.managers = nodes, map[model.NodeID]*cursor{}
	for id, n := range nodes {
		if n.RaftID == 0 {
			continue
		}
		r.managers[id] = former[id]
		if former[id] == nil {
			r.managers[id] = &cursor{}
		}
	}
}

// Read returns the current tables of a manager, as a set without tasks. They may be newer than the last Offer. If they
// are withdrawn, or a revision has arrived only in part, their revision is 0. The result is never changed afterwards.
func (r *Reader) Read(g Gossip, manager model.NodeID) (model.AssignmentSet, error) {
	if r.decoded == nil || r.decoded.manager != manager {
		r.decoded = &decodedTables{manager: manager}
		r.decoded.reset()
	}
	return r.decoded.read(g)
}

// Release frees the decoded tables.
func (r *Reader) Release() { r.decoded = nil }

// decodedTables has the tables of one manager.
type decodedTables struct {
	cursor
	manager model.NodeID
	rows    map[gossip.RowKey][]byte // the values share memory with the batches
	changed map[string]bool          // objects that set lacks, or has in an older form
	set     model.AssignmentSet
	err     error // of the last batches
}

func (t *decodedTables) reset() {
	t.rows, t.changed, t.set = map[gossip.RowKey][]byte{}, map[string]bool{}, model.EmptyAssignmentSet()
}

func (t *decodedTables) read(g Gossip) (model.AssignmentSet, error) {
	batches := t.advance(g, t.manager)
	for _, s := range batches {
		t.storeRows(&s.Batch)
	}
	if t.header == (Header{}) { // an object may lack some of its rows
		return model.EmptyAssignmentSet(), nil
	}
	if len(batches) > 0 {
		t.err = t.decodeChanged()
	}
	if t.err != nil {
		return model.AssignmentSet{}, t.err
	}
	return t.set, nil
}

func (t *decodedTables) storeRows(b *gossip.Batch) {
	if b.From == 0 {
		t.reset()
	}
	for _, ch := range b.Changes {
		object, ok := objectOf(ch.Key)
		if !ok {
			continue
		}
		t.rows[ch.Key], t.changed[object] = ch.Value, true
		if ch.Deleted {
			delete(t.rows, ch.Key)
		}
	}
}

// decodeChanged brings set up to date. If an object cannot be read, it changes nothing.
func (t *decodedTables) decodeChanged() error {
	if err := (Offer{Header: t.header}).Err(); err != nil {
		return err
	}
	d := wire.Delta{Set: model.EmptyAssignmentSet()}
	d.Set.Cluster = t.set.Cluster
	for object := range t.changed {
		if err := addObject(&d, object, t.value(object)); err != nil {
			return fmt.Errorf("object %s of the gossip tables: %w", object, err)
		}
	}
	d.Set.Revision, d.Set.Cluster.Epoch = t.header.Revision, t.header.Epoch
	t.set, t.changed = d.Apply(t.set), map[string]bool{}
	return nil
}

// value joins the rows of an object.
func (t *decodedTables) value(object string) (value []byte) {
	for part := 0; ; part++ {
		row, ok := t.rows[partKey(object, part)]
		if !ok {
			return value
		}
		value = append(value, row...)
	}
}

// addObject adds an encoded object to a delta, or its removal if the value is empty.
func addObject(d *wire.Delta, object string, value []byte) error {
	var m pb.Assignments
	if err := proto.Unmarshal(value, &m); err != nil {
		return err
	}
	one, err := wire.AssignmentSetFromProto(&m)
	if err != nil {
		return err
	}
	if object == settingsObject {
		d.Set.Cluster = one.Cluster
	}
	addOrRemove(d.Set.Nodes, &d.RemovedNodes, one.Nodes, nodePrefix, object)
	addOrRemove(d.Set.Networks, &d.RemovedNetworks, one.Networks, networkPrefix, object)
	addOrRemove(d.Set.Services, &d.RemovedServices, one.Services, servicePrefix, object)
	addOrRemove(d.Set.Endpoints, &d.RemovedEndpoints, one.Endpoints, endpointPrefix, object)
	return nil
}

// addOrRemove does nothing unless the object has the prefix.
func addOrRemove[ID ~string, V any](changed map[ID]V, removed *[]ID, decoded map[ID]V, prefix, object string) {
	id, ok := strings.CutPrefix(object, prefix)
	switch {
	case !ok:
	case len(decoded) == 0:
		*removed = append(*removed, ID(id))
	default:
		maps.Copy(changed, decoded)
	}
}
