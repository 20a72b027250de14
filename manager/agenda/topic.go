package agenda

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/storage/writers"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Topic is a part of the state on which a look may depend.
//
// A look at a service always depends on the cluster, on the service, on its networks, slots, tasks and endpoints, and
// on the nodes of its tasks, on its slots' volumes, and on the sources of its bind mounts with their writers. The
// same holds for the other services of its network group.
// It names only what it reads beyond that.
type Topic struct {
	kind int
	id   string
}

const (
	ofCluster = iota
	ofService
	ofAddresses
	ofNodes
	ofAcknowledgements
	ofNetworks
	ofServices
	ofTasks
	ofSecrets
	ofLogins
	ofSecretUsers
	ofRoom
	ofVolumes
	ofDataTasks
)

var (
	everything = Topic{kind: ofCluster}

	Nodes       = Topic{kind: ofNodes} // any node, except for its acknowledgements: see Wait.Heard
	Networks    = Topic{kind: ofNetworks}
	Services    = Topic{kind: ofServices}
	Tasks       = Topic{kind: ofTasks} // the tasks, slots and endpoints of any service
	Secrets     = Topic{kind: ofSecrets}
	Logins      = Topic{kind: ofLogins}      // the only secrets that decide on a task's node
	SecretUsers = Topic{kind: ofSecretUsers} // a service or task may have ceased to use a version of a secret
	Room        = Topic{kind: ofRoom}        // the tasks for which TakesRoom holds
	Volumes     = Topic{kind: ofVolumes}     // the volumes of all nodes, and the slots and services that have some
	DataTasks   = Topic{kind: ofDataTasks}   // the tasks on nodes that have mounts, or share a network namespace
)

// Acknowledgements stands for those of all nodes.
var Acknowledgements = Topic{kind: ofAcknowledgements}

// Addresses stands for the addresses that tasks, slots and services hold on a network, and for its policies.
func Addresses(id model.NetworkID) Topic { return Topic{ofAddresses, string(id)} }

// TakesRoom reports whether a task competes with those of other services for a node, or for a volume on a server.
func TakesRoom(t *model.Task) bool {
	return t.Spec.Resources.Reservations != model.Resources{} || writers.OnServer(t.Spec) ||
		slices.ContainsFunc(t.Ports, func(p model.PortSpec) bool { return p.Mode == model.PublishHost })
}

// change finds the topics of a written object, from its versions in two states.
type change struct {
	before, after state.Shared
	emit          func(Topic)
}

func (c change) topics(r state.Ref) {
	switch r.Kind {
	case state.KindNode:
		c.node(model.NodeID(r.ID))
	case state.KindNetwork:
		c.emit(Networks)
		c.emit(Addresses(model.NetworkID(r.ID)))
		for v := range c.after.ServicesByNetwork(model.NetworkID(r.ID)) {
			c.wake(v.ID)
		}
	case state.KindService:
		c.wake(model.ServiceID(r.ID))
		both(c, state.Shared.Service, r, c.service)
	case state.KindTask:
		both(c, state.Shared.Task, r, c.task)
	case state.KindEndpoint:
		both(c, state.Shared.Endpoint, r, func(e *model.Endpoint) {
			c.wake(e.Service)
			c.emit(Addresses(e.Network))
		})
	case state.KindSlot:
		c.emit(Volumes)
		both(c, state.Shared.Slot, r, func(sl *model.Slot) {
			c.wake(sl.Service)
			for _, a := range sl.Addrs {
				c.emit(Addresses(a.Network))
			}
		})
		if sl := cmp.Or(c.after.Slot(r.ID), c.before.Slot(r.ID)); sl != nil {
			c.bindsOf(c.after.Service(sl.Service))
		}
	case state.KindVolume:
		c.emit(Volumes)
		both(c, state.Shared.Volume, r, c.volume)
	case state.KindBind:
		if b := cmp.Or(c.after.Bind(r.ID), c.before.Bind(r.ID)); b != nil {
			c.bindSource(b.Path)
		}
	case state.KindSecret:
		c.emit(Secrets)
		both(c, state.Shared.Secret, r, func(s *model.Secret) {
			if s.Kind == model.KindLogin {
				c.emit(Logins)
			}
		})
	case state.KindAdminCert, state.KindFloating, state.KindImage:
	default:
		c.emit(everything)
	}
}

// both calls f for the versions of an object that exist.
func both[T any, ID ~string](c change, get func(state.Shared, ID) *T, r state.Ref, f func(*T)) {
	for _, s := range []state.Shared{c.before, c.after} {
		if v := get(s, ID(r.ID)); v != nil {
			f(v)
		}
	}
}

// wake wakes a service, and those with which it shares network namespaces.
func (c change) wake(id model.ServiceID) {
	c.emit(Tasks)
	c.emit(Topic{ofService, string(id)})
	for _, s := range []state.Shared{c.before, c.after} {
		for _, v := range s.NetworkGroup(s.Service(id)) {
			c.emit(Topic{ofService, string(v.ID)})
		}
	}
}

// volume wakes the services of the slots that use a copy, and those that share their folders.
func (c change) volume(v *model.VolumeCopy) {
	for sl := range c.after.SlotsOn(v) {
		c.wake(sl.Service)
		c.bindsOf(c.after.Service(sl.Service))
	}
}

// bindSource wakes the services that see a path. Its files may hold one of them, which then holds the sharers of its
// other folders.
func (c change) bindSource(path string) {
	paths := []string{path}
	for _, v := range c.after.ServicesByBind(path) {
		paths = append(paths, binds.Written(v.Spec.Task)...)
	}
	slices.Sort(paths)
	for _, p := range slices.Compact(paths) {
		c.bindPath(p)
	}
}

// bindPath wakes the services that mount a path, or one above or below it. Their volumes may have to go to their nodes.
func (c change) bindPath(path string) {
	c.emit(Volumes)
	for _, v := range c.after.ServicesByBind(path) {
		c.wake(v.ID)
	}
}

// bindsOf wakes the services that may follow the bind mounts to which a service writes. v may be nil.
func (c change) bindsOf(v *model.Service) {
	if v == nil {
		return
	}
	for _, path := range binds.Written(v.Spec.Task) {
		c.bindPath(path)
	}
}

func (c change) node(id model.NodeID) {
	if was, is := c.before.Node(id), c.after.Node(id); was != nil && is != nil && was.Meta.Updated == is.Meta.Updated {
		c.emit(Acknowledgements)
		return
	}
	c.emit(Nodes)
	for t := range c.after.TasksByNode(id) {
		c.wake(t.Service)
	}
}

func (c change) service(v *model.Service) {
	c.emit(Services)
	c.bindsOf(v)
	if v.Spec.Task.HasData() || c.after.NetworkGroup(v) != nil || c.before.NetworkGroup(v) != nil {
		c.emit(Volumes)
	}
	namesSecrets := len(v.Spec.Task.Secrets) > 0 || v.Previous != nil && len(v.Previous.Task.Secrets) > 0
	if namesSecrets || !v.Update.Settled() { // its slots may keep versions with secrets
		c.emit(SecretUsers)
	}
	for _, a := range v.Spec.Networks {
		c.emit(Addresses(a.Network))
	}
	if v.Previous != nil && v.Previous.ChoosesAddresses() { // they are kept for a rollback
		c.emit(Networks)
	}
	for _, vip := range v.VIPs {
		c.emit(Addresses(vip.Network))
	}
	if v.Spec.HasPolicy() {
		c.emit(Networks) // its policy may be on the ingress network
	}
}

// mayMoveWithData reports whether a move or a release may stop the tasks of a service. v may be nil.
func (c change) mayMoveWithData(v *model.Service) bool {
	return v != nil && (len(v.Spec.Task.Mounts) > 0 || c.after.NetworkGroup(v) != nil)
}

func (c change) task(t *model.Task) {
	c.wake(t.Service)
	for o := range c.after.TasksByOwner(t.ID) { // their services may have left the group
		c.wake(o.Service)
	}
	if TakesRoom(t) {
		c.emit(Room)
	}
	if t.Node != "" && (len(t.Spec.Mounts) > 0 || c.mayMoveWithData(c.after.Service(t.Service))) {
		c.emit(DataTasks)
	}
	if len(t.Spec.Secrets) == 0 {
		return
	}
	if is := c.after.Task(t.ID); is == nil || is.Status.State.Terminal() {
		c.emit(SecretUsers)
	}
}
