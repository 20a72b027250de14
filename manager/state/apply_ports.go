package state

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A port of the routing mesh changes without a gap, and keeps its open connections. A service that gives one up lists it
// in Service.Retired, so that the nodes keep their ways to its tasks.

// keptRetired is the number of retired ports that a service keeps, unless one change retires more. It bounds the list of
// a service whose ports keep changing while its tasks stay.
const keptRetired = 1024

// followSpecPorts frees the allocated ports that the spec of a service no longer has. It opens the numbered ports of the
// routing mesh without waiting for the allocator, because a new target or owner would close them meanwhile.
func (x *tx) followSpecPorts(v *model.Service) {
	requested := x.requestedPorts(v.Spec)
	ports := slices.DeleteFunc(slices.Clone(v.Ports), func(p model.PortSpec) bool { return !requested.has(p) })
	if x.s.Level() >= model.LiveLevel {
		allocated := portsByNumber{}
		allocated.add(ports...)
		for _, p := range v.Spec.Ports {
			if p.Published != 0 && p.Mode == model.PublishIngress && !allocated.clashesWith(p) {
				ports = append(ports, p)
				allocated.add(p)
			}
		}
	}
	x.setPorts(v, ports)
}

// setPorts replaces the allocated ports of a service, and retires those of the routing mesh that it loses.
func (x *tx) setPorts(v *model.Service, ports []model.PortSpec) {
	lost := v.IngressPorts()
	v.Ports = ports
	if x.s.Level() < model.LiveLevel {
		return
	}
	allocated := portsByNumber{}
	allocated.add(ports...)
	isAllocated := func(p model.PortSpec) bool { return slices.Contains(allocated[p.Published], p) }
	lost = slices.DeleteFunc(lost, isAllocated)
	retired := slices.DeleteFunc(slices.Concat(v.Retired, lost), isAllocated)
	excess := max(len(retired)-max(keptRetired, len(lost), len(v.Retired)), 0)
	v.Retired = retired[excess:]
	switch {
	case len(v.Retired) == 0:
		v.Retired, v.RetiredAfter = nil, 0
	case len(lost) > 0:
		v.RetiredAfter = x.s.revision
	}
}

// HasUnusedRetiredPorts reports whether a service has retired ports, and all tasks that served them have ended.
func (s Shared) HasUnusedRetiredPorts(v *model.Service) bool {
	if len(v.Retired) == 0 {
		return false
	}
	for t := range s.TasksByService(v.ID) {
		if t.Meta.Created <= v.RetiredAfter && !t.Status.State.Terminal() {
			return false
		}
	}
	return true
}

func (c ForgetRetiredPorts) apply(x *tx) *Rejection {
	v, r := x.service(c.ID)
	if r == nil && x.s.Shared().HasUnusedRetiredPorts(&v) {
		v.Retired, v.RetiredAfter = nil, 0
		put(x, v)
	}
	return r
}

// portHandover names the feature in refusals.
const portHandover = "handing a port over"

func (c TakePorts) apply(x *tx) *Rejection {
	v, r := x.liveService(c.ID)
	if r != nil {
		return r
	}
	if r := checkServiceVersion(v, c.Version); r != nil {
		return r
	}
	if r := x.checkNodeLevels(model.LiveLevel, portHandover); r != nil { // an older node would cut open connections
		return r
	}
	for _, p := range c.Ports {
		if p.Published == 0 || p.Mode != model.PublishIngress {
			return reject(InvalidArgument, "port %s cannot be taken: expected PUBLISHED:TARGET on the routing mesh", p).field("ports")
		}
	}
	spec := WithPorts(v.Spec, c.Ports)
	if r := x.checkServiceSettings(v.ID, spec); r != nil {
		return r
	}
	taken := portsByNumber{}
	taken.add(c.Ports...)
	givers := x.s.PortHolders(c.Ports, v.ID)
	for _, giver := range givers {
		if r := checkGiver(giver, v, taken); r != nil {
			return r
		}
	}
	// Previous changes, too, so that no rollback closes a port or claims it back.
	for _, giver := range givers {
		x.storeHandover(giver, taken.removeFrom(giver.Spec), taken.removeFrom)
	}
	if !slices.Equal(spec.Ports, v.Spec.Ports) {
		x.storeHandover(v, spec, func(previous model.ServiceSpec) model.ServiceSpec {
			return WithPorts(taken.removeFrom(previous), c.Ports)
		})
	}
	return nil
}

// WithPorts returns a spec with additional ports. Each replaces the port that the spec has in its place.
func WithPorts(spec model.ServiceSpec, ports []model.PortSpec) model.ServiceSpec {
	spec.Ports = slices.Clone(spec.Ports)
	indexByPlace := map[model.PortSpec]int{}
	for i, p := range spec.Ports {
		indexByPlace[p.Place()] = i
	}
	for _, p := range ports {
		if i, has := indexByPlace[p.Place()]; has {
			spec.Ports[i] = p
			delete(indexByPlace, p.Place()) // a second port for this place must fail the validation
		} else {
			spec.Ports = append(spec.Ports, p)
		}
	}
	return spec
}

// removeFrom returns a spec without the ports that clash with those of b.
func (b portsByNumber) removeFrom(spec model.ServiceSpec) model.ServiceSpec {
	spec.Ports = slices.DeleteFunc(slices.Clone(spec.Ports), b.clashesWith)
	if len(spec.Ports) == 0 {
		spec.Ports = nil
	}
	return spec
}

// PortHolders returns the services that have a port which clashes with one of some numbered ports. It leaves one service
// out.
func (s *State) PortHolders(ports []model.PortSpec, except model.ServiceID) (holders []model.Service) {
	wanted := portsByNumber{}
	wanted.add(ports...)
	seen := map[model.ServiceID]bool{except: true}
	for _, p := range ports {
		key := portKey(p.Protocol, p.Published)
		for k := range s.index[byPort].prefix(key) {
			id := model.ServiceID(k[len(key):])
			if seen[id] {
				continue
			}
			seen[id] = true
			v, _ := s.Service(id)
			if slices.ContainsFunc(slices.Concat(v.Spec.Ports, v.Ports), wanted.clashesWith) {
				holders = append(holders, v)
			}
		}
	}
	return holders
}

// checkGiver refuses a handover after which other clients than before could reach a port.
func checkGiver(giver, taker model.Service, taken portsByNumber) *Rejection {
	refuse := func(format string, args ...any) *Rejection {
		return reject(FailedPrecondition, format, args...).because(wire.ReasonInUse).about(giver).field("ports")
	}
	named := portsByNumber{}
	named.add(giver.Spec.Ports...)
	for _, p := range slices.Concat(giver.Spec.Ports, giver.Ports) {
		hasItsPlace := func(q model.PortSpec) bool { return q.Place() == p.Place() }
		switch {
		case !taken.clashesWith(p):
		case p.Mode == model.PublishHost:
			return refuse("service %s publishes port %d/%s in host mode, which cannot be handed over: unpublish it first",
				giver.Spec.Name, p.Published, p.Protocol)
		case !named.clashesWith(p):
			return refuse("port %d/%s was chosen for service %s, and only a number that it asks for can be handed over: "+
				"give it that number with --publish-add first", p.Published, p.Protocol, giver.Spec.Name)
		case !slices.ContainsFunc(taken[p.Published], hasItsPlace):
			at := "all addresses"
			if p.Place().HostIP.IsValid() {
				at = "ip=" + p.HostText()
			}
			return refuse("service %s publishes port %d/%s on %s, and a handover must keep that",
				giver.Spec.Name, p.Published, p.Protocol, at)
		}
	}
	if giver.Spec.HasPolicy() && !taker.Spec.HasPolicy() {
		return refuse("service %s has a network policy, and %s would accept all clients: give it a policy first",
			giver.Spec.Name, taker.Spec.Name)
	}
	return nil
}

// storeHandover stores a service with a spec that differs in its ports. This is no update, and begins no rollout.
func (x *tx) storeHandover(
	v model.Service, spec model.ServiceSpec, changePrevious func(model.ServiceSpec) model.ServiceSpec,
) {
	if v.Previous != nil {
		v.Previous = new(changePrevious(*v.Previous))
	}
	v.Spec = spec
	v.SpecVersion++
	x.followSpecPorts(&v)
	put(x, v)
}
