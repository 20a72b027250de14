package state

import (
	"cmp"
	"reflect"

	"github.com/swarmnet/swarmnet"
)

// Objects are stored and removed only by the functions in this file.

func metaOf[T any](it *item[T], m func(*T) *swarmnet.Meta) *swarmnet.Meta {
	if it == nil {
		return nil
	}
	return m(&it.v)
}

// valueOf returns the stored object, or an empty one if there is none.
func valueOf[T any](it *item[T]) (v T) {
	if it != nil {
		v = it.v
	}
	return v
}

// specUpdated returns the revision in which the spec of a stamped object was last changed. meta and updated are those
// of the stored object, and same tells whether it has the same spec.
func (x *tx) specUpdated(same bool, updated uint64, meta swarmnet.Meta) uint64 {
	switch {
	case x.s.Level() < SpecLevel:
		return 0
	case same:
		return cmp.Or(updated, meta.Updated)
	}
	return x.s.revision
}

// specChanged reports whether the spec of an object may have changed since a user read it. version is the Meta.Updated
// that the user saw, or 0 for no check. Changes by planners and nodes do not count, except below SpecLevel.
func specChanged(version, updated uint64, meta swarmnet.Meta) bool {
	return version != 0 && version != meta.Updated && (updated == 0 || version < updated || version > meta.Updated)
}

func (x *tx) putCluster(v swarmnet.Cluster) {
	old := x.s.cluster
	x.stamp(&v.Meta, metaOf(old, func(v *swarmnet.Cluster) *swarmnet.Meta { return &v.Meta }))
	if old != nil {
		v.SpecUpdated = x.specUpdated(reflect.DeepEqual(old.v.Spec, v.Spec), old.v.SpecUpdated, old.v.Meta)
	}
	it := &item[swarmnet.Cluster]{v: v}
	x.s.cluster = it
	if x.draft {
		return
	}
	var before Object
	if old != nil {
		before = old.v
	}
	x.record(before, v)
	if _, ok := x.sums[string(KindCluster)]; ok {
		return
	}
	if old != nil {
		x.s.hash -= old.sum
	}
	x.sums[string(KindCluster)] = func() {
		x.s.cluster.sum = digestObject(x.s.cluster.v)
		x.s.hash += x.s.cluster.sum
	}
}

func (x *tx) putNode(v swarmnet.Node) {
	old, _ := x.s.nodes.get(string(v.ID))
	x.stamp(&v.Meta, metaOf(old, func(v *swarmnet.Node) *swarmnet.Meta { return &v.Meta }))
	was := valueOf(old)
	v.SpecUpdated = x.specUpdated(reflect.DeepEqual(was.Spec, v.Spec), was.SpecUpdated, was.Meta)
	store(x, &x.s.nodes, KindNode, string(v.ID), old, &v, (*State).nodeEntries)
}

// putNodeAsIs stores a node without a new Meta. It is for bookkeeping, which must not invalidate the version that a
// user's update is based on.
func (x *tx) putNodeAsIs(v swarmnet.Node) {
	old, _ := x.s.nodes.get(string(v.ID))
	x.write()
	store(x, &x.s.nodes, KindNode, string(v.ID), old, &v, (*State).nodeEntries)
}

func (x *tx) deleteNode(id swarmnet.NodeID) {
	if old, ok := x.s.nodes.get(string(id)); ok {
		x.write()
		store(x, &x.s.nodes, KindNode, string(id), old, nil, (*State).nodeEntries)
	}
}

func indexNetwork(_ *State, v swarmnet.Network, out emit) { networkEntries(v, out) }

func (x *tx) putNetwork(v swarmnet.Network) {
	old, _ := x.s.networks.get(string(v.ID))
	x.stamp(&v.Meta, metaOf(old, func(v *swarmnet.Network) *swarmnet.Meta { return &v.Meta }))
	store(x, &x.s.networks, KindNetwork, string(v.ID), old, &v, indexNetwork)
	x.openPools(v)
}

func (x *tx) deleteNetwork(id swarmnet.NetworkID) {
	if old, ok := x.s.networks.get(string(id)); ok {
		x.write()
		store(x, &x.s.networks, KindNetwork, string(id), old, nil, indexNetwork)
		x.closePools(old.v)
	}
}

func indexService(_ *State, v swarmnet.Service, out emit) { serviceEntries(v, out) }

func (x *tx) putService(v swarmnet.Service) {
	old, _ := x.s.services.get(string(v.ID))
	x.stamp(&v.Meta, metaOf(old, func(v *swarmnet.Service) *swarmnet.Meta { return &v.Meta }))
	was := valueOf(old)
	v.SpecUpdated = x.specUpdated(reflect.DeepEqual(was.Spec, v.Spec), was.SpecUpdated, was.Meta)
	store(x, &x.s.services, KindService, string(v.ID), old, &v, indexService)
}

func (x *tx) deleteService(id swarmnet.ServiceID) {
	if old, ok := x.s.services.get(string(id)); ok {
		x.write()
		store(x, &x.s.services, KindService, string(id), old, nil, indexService)
	}
}

func indexTask(_ *State, v swarmnet.Task, out emit) { taskEntries(v, out) }

func (x *tx) putTask(v swarmnet.Task) {
	old, _ := x.s.tasks.get(string(v.ID))
	x.stamp(&v.Meta, metaOf(old, func(v *swarmnet.Task) *swarmnet.Meta { return &v.Meta }))
	store(x, &x.s.tasks, KindTask, string(v.ID), old, &v, indexTask)
}

func (x *tx) deleteTask(id swarmnet.TaskID) {
	if old, ok := x.s.tasks.get(string(id)); ok {
		x.write()
		store(x, &x.s.tasks, KindTask, string(id), old, nil, indexTask)
	}
}

func indexEndpoint(_ *State, v swarmnet.Endpoint, out emit) { endpointEntries(v, out) }

func (x *tx) putEndpoint(v swarmnet.Endpoint) {
	old, _ := x.s.endpoints.get(string(v.ID))
	x.stamp(&v.Meta, metaOf(old, func(v *swarmnet.Endpoint) *swarmnet.Meta { return &v.Meta }))
	store(x, &x.s.endpoints, KindEndpoint, string(v.ID), old, &v, indexEndpoint)
}

func (x *tx) deleteEndpoint(id swarmnet.EndpointID) {
	if old, ok := x.s.endpoints.get(string(id)); ok {
		x.write()
		store(x, &x.s.endpoints, KindEndpoint, string(id), old, nil, indexEndpoint)
	}
}

func (x *tx) putAdminCert(v swarmnet.AdminCert) {
	old, _ := x.s.adminCerts.get(v.ID)
	x.stamp(&v.Meta, metaOf(old, func(v *swarmnet.AdminCert) *swarmnet.Meta { return &v.Meta }))
	store(x, &x.s.adminCerts, KindAdminCert, v.ID, old, &v, nil)
}

func (x *tx) deleteAdminCert(id string) {
	old, _ := x.s.adminCerts.get(id)
	x.write()
	store(x, &x.s.adminCerts, KindAdminCert, id, old, nil, nil)
}
