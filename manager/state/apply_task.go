package state

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// This file compares the states of tasks, which are ordered. A task only moves to higher ones.
//   - Status.State: new, pending, assigned, preparing, starting, running, and then the terminal states. The last of
//     those is orphaned.
//   - Desired: ready, running, draining, shutdown, remove. Above running, the task is to stop.
//
// model.SlotLevel is feature level 4, which also brought several rules that have nothing to do with slots.

func (x *tx) task(id model.TaskID) (model.Task, *Rejection) {
	if it, ok := x.s.tasks.get(string(id)); ok {
		return it.v, nil
	}
	return model.Task{}, reject(NotFound, "task %s does not exist", id)
}

func (c CreateTask) apply(x *tx) *Rejection {
	t := c.Task
	switch {
	case !model.ValidID(t.ID):
		return reject(InvalidArgument, "%q is not the id of a task", t.ID)
	case x.s.tasks.has(string(t.ID)):
		return reject(AlreadyExists, "task %s exists already", t.ID)
	case t.Desired > model.DesireRunning:
		return reject(InvalidArgument, "a task is not made to be stopped")
	}
	v, r := x.liveService(t.Service)
	if r != nil {
		return r
	}
	// Until a rollout reaches a slot, a new task there keeps the slot's old version. The service no longer has that
	// spec, so it comes from an earlier task.
	if t.SpecVersion != v.SpecVersion {
		original := x.s.Shared().taskWithSameVersion(&t, &v)
		if original == nil {
			return reject(FailedPrecondition, "service %s was changed meanwhile", v.Spec.Name)
		}
		t.Spec, t.Networks = original.Spec, original.Networks
	}
	switch {
	case !v.Spec.Mode.OwnsTasks():
		return reject(InvalidArgument, "service %s is external: it has no tasks of its own", v.Spec.Name)
	case v.Spec.IsRun() && x.s.hasTasks(v.ID): // a run is a one-off job
		return reject(AlreadyExists, "run %s has had its task", v.Spec.Name)
	case v.Spec.Mode.HasSlots() != (t.Slot != 0):
		return reject(InvalidArgument, "a task has a slot exactly when its service is replicated")
	case v.Spec.Mode.PerNode() != (t.Node != ""):
		return reject(InvalidArgument, "a task is made for a node exactly when its service is global")
	}
	if t.Node != "" {
		if _, r := x.node(t.Node); r != nil {
			return r
		}
	}
	// Refuse a duplicate: a second wanted task with the same version and, for a sidecar, the same owner. TasksBeside
	// yields the tasks of the slot or, for a global service, of the node. A task no longer holds its slot if it is lost or
	// its node is being evacuated, so it may then have a successor.
	for o := range x.s.Shared().TasksBeside(&t) {
		holdsSlot := t.Slot != 0 && !x.s.Lost(*o) && !x.s.Shared().mayBeEvacuated(o, &v)
		sameVersionAndOwner := o.SpecVersion == t.SpecVersion && o.Owner == t.Owner
		holdsNode := o.Node == t.Node // for a new task with a slot, true only if o has no node either
		if o.Wanted() && sameVersionAndOwner && (holdsSlot || holdsNode) {
			return reject(AlreadyExists, "task %s is there already", o.Name())
		}
	}
	t.ServiceName = v.Spec.Name
	specLeftOut := len(t.Spec.Command) == 0 && t.Spec.Container == nil // a valid spec has one of them
	if x.s.Level() >= model.SlotLevel && specLeftOut {
		t.Spec, t.Networks = v.Spec.Task, v.Spec.Networks
	}
	if r := x.checkOwner(t, t.Node); r != nil {
		return r
	}
	t.Spec = sharedSpec(t, v)
	if t.Spec.Templates {
		t.ServiceLabels = v.Spec.Labels
	}
	t.Status = model.TaskStatus{State: model.TaskNew, At: x.m.At}
	t.Tied = x.s.TiedBySlot(&t)
	put(x, t)
	x.result.ID = string(t.ID)
	return nil
}

// sharedSpec returns a task's spec. If it equals that of the service, it returns the service's copy, so that all tasks
// of a service share one copy in memory.
func sharedSpec(t model.Task, v model.Service) model.TaskSpec {
	if t.SpecVersion == v.SpecVersion && reflect.DeepEqual(t.Spec, v.Spec.Task) {
		return v.Spec.Task
	}
	return t.Spec
}

// A task that needs the addresses of its running predecessor is allocated twice. It first goes on without endpoints,
// and gets them when those addresses are free: see deferredendpoints.go.
func (c AllocateTask) apply(x *tx) *Rejection {
	t, r := x.task(c.Task)
	switch {
	case r != nil:
		return r
	case t.Status.State != model.TaskNew && !x.s.Shared().AwaitsEndpoints(&t):
		return reject(FailedPrecondition, "task %s is %s already", t.Name(), t.Status.State)
	}
	v, r := x.liveService(t.Service)
	switch {
	case r != nil:
		return r
	case v.Allocated != v.SpecVersion: // Allocated is the last version that was given addresses and ports
		return reject(FailedPrecondition, "service %s has no addresses and ports yet", v.Spec.Name)
	}
	deferred := len(c.Endpoints) == 0 && x.s.Shared().MayDeferEndpoints(&t)
	if !deferred {
		if r := x.addEndpoints(t, c.Endpoints); r != nil {
			return r
		}
	}
	if t.Status.State == model.TaskNew {
		t.Status = model.TaskStatus{State: model.TaskPending, At: x.m.At}
	}
	t.Ports = v.Ports
	put(x, t)
	return nil
}

// addEndpoints gives a task its first endpoints. They take the place of the addresses that its slot holds.
func (x *tx) addEndpoints(t model.Task, endpoints []model.Endpoint) *Rejection {
	sl, _ := x.s.Slot(t.Service, t.Slot)
	// The addresses must be free, or held by the task's own slot. heirOf returns that slot's key.
	if r := x.checkEndpoints(t, endpoints, heirOf(&t)); r != nil {
		return r
	}
	keepNone := func(model.SlotAddr) bool { return false }
	x.freeSlotAddrs(sl, keepNone)
	for _, e := range endpoints {
		e.Service, e.Node = t.Service, ""
		if t.Status.State >= model.TaskAssigned {
			e.Node = t.Node
		}
		put(x, e)
	}
	return nil
}

// checkEndpoints checks the new endpoints of a task. Their addresses must be free, or belong to holder, a value of the
// index byHolder.
func (x *tx) checkEndpoints(t model.Task, endpoints []model.Endpoint, holder string) *Rejection {
	var routes int
	for i, e := range endpoints {
		n, r := x.network(e.Network)
		switch {
		case r != nil:
			return r
		case !model.ValidID(e.ID) || x.s.endpoints.has(string(e.ID)):
			return reject(InvalidArgument, "%q is not the id of a new endpoint", e.ID)
		case e.Task != t.ID:
			return reject(InvalidArgument, "endpoint %s is not of task %s", model.ShortID(e.ID), t.Name())
		case e.MAC.IsZero() || len(e.Addrs) == 0:
			return reject(InvalidArgument, "an endpoint on network %s needs a MAC and an address", n.Spec.Name)
		case slices.ContainsFunc(endpoints[:i], func(o model.Endpoint) bool { return o.Network == e.Network || o.ID == e.ID }):
			return reject(InvalidArgument, "task %s has one endpoint on network %s", t.Name(), n.Spec.Name)
		}
		if r := x.checkAddrs(n, e.Addrs, holder); r != nil {
			return r
		}
		if e.DefaultRoute {
			routes++
		}
	}
	if routes > 1 {
		return reject(InvalidArgument, "task %s has one default route", t.Name())
	}
	if model.OnHost(t.Networks) {
		return nil
	}
	for _, a := range t.Networks {
		if !slices.ContainsFunc(endpoints, func(e model.Endpoint) bool { return e.Network == a.Network }) {
			return reject(InvalidArgument, "task %s needs an endpoint on network %s", t.Name(), model.ShortID(a.Network))
		}
	}
	return nil
}

func (c AssignTask) apply(x *tx) *Rejection {
	t, r := x.task(c.Task)
	if r != nil {
		return r
	}
	n, r := x.node(c.Node)
	switch {
	case r != nil:
		return r
	case t.Status.State != model.TaskPending:
		return reject(FailedPrecondition, "task %s is %s already", t.Name(), t.Status.State)
	case t.Desired > model.DesireRunning:
		return reject(FailedPrecondition, "task %s is to be stopped", t.Name())
	case t.Node != "" && t.Node != n.ID:
		return reject(InvalidArgument, "task %s is made for another node", t.Name())
	}
	if why := x.s.Unfit(t, n); why != "" {
		return reject(FailedPrecondition, "node %s cannot take task %s: %s", n.Name(), t.Name(), why)
	}
	t.Node = n.ID
	if r := x.checkOwner(t, n.ID); r != nil {
		return r
	}
	if r := x.s.checkCopiesCurrent(t); r != nil { // the node must have the current copy of each volume
		return r
	}
	t.Status = model.TaskStatus{State: model.TaskAssigned, At: x.m.At}
	t.NewFolders = c.NewFolders
	put(x, t)
	for _, e := range x.s.endpointsOf(t.ID) {
		e.Node = n.ID
		put(x, e)
	}
	x.recordDataNode(t)
	// Generations has, for each volume, the number of the decision that made this node's copy the current one.
	t.Generations = x.assignVolumes(t)
	if t.Generations != nil {
		put(x, t)
	}
	return nil
}

const tooOldForTask = "its swarmnet is too old for the settings of the task"

// Unfit returns the message of the error of CheckFit, or "" if the node can take the task.
func (s *State) Unfit(t model.Task, n model.Node) string {
	if err := s.CheckFit(t, n); err != nil {
		return err.Error()
	}
	return ""
}

// CheckFit returns the reason why a node cannot take a task now. It does not check placement constraints.
func (s *State) CheckFit(t model.Task, n model.Node) error {
	switch {
	case n.Status.State != model.NodeReady:
		return fmt.Errorf("it is %s", n.Status.State)
	case n.Status.Stopping == model.StopsHost:
		return errors.New("it is shutting down")
	case n.Spec.Availability != model.AvailabilityActive:
		return fmt.Errorf("its availability is %s", n.Spec.Availability)
	case n.Original != nil && t.Slot != 0 && t.Spec.HasData(): // the node may be a clone, so it gets no slot with data
		return ErrSuspectedClone
	case n.Description.FeatureLevel < t.AgentLevel():
		return model.CauseOldNode.Errorf(tooOldForTask)
	case n.Description.FeatureLevel < model.SecretLevel && s.hasLogin(t): // it cannot use credentials for a registry
		return model.CauseOldNode.Errorf(tooOldForTask)
	case s.ignoresPolicy(n, t.Service):
		return model.CauseOldNode.Errorf(tooOldForPolicy)
	case t.Spec.Container != nil && n.Description.Containerd == "":
		return model.CauseNoContainerd.Errorf("it has no containerd for the image, see `swarmnet doctor` there")
	}
	if name := t.Spec.MissingDevice(n.Description.CDIDevices); name != "" {
		return model.CauseNoDevice.Errorf("it has no device %s", name)
	}
	if why := s.checkLosses(t, n); why != nil { // the node has lost a volume's data
		return why
	}
	if why := s.CheckMoves(t, n); why != nil { // a volume is being moved
		return why
	}
	if why := s.whyTooOldForTaskNetworks(t, n); why != "" {
		return model.CauseOldNode.Errorf("%s", why)
	}
	if why := s.CheckLinks(t.Networks, t.Spec.Placement, &n); why != nil { // the host links for macvlan networks
		return why
	}
	if why := s.whyCannotEncryptTask(t, n); why != "" {
		return errors.New(why)
	}
	for _, c := range t.Spec.Resources.Limits.Controllers() {
		if !s.canLimit(t, n, c) {
			return model.CauseNoLimits.Errorf("it cannot limit %s, see `swarmnet doctor` there", c)
		}
	}
	// The task competes neither with itself, nor with a predecessor that ends before it starts. This holds for MaxPerNode
	// and for host ports.
	isNoRival := func(o model.Task) bool { return o.ID == t.ID || s.Prepares(n) && t.Succeeds(o) }
	if limit := t.Spec.Placement.MaxPerNode; limit > 0 {
		var count uint32
		// A task with data can only take the place of its predecessor, so MaxPerNode also ignores all other tasks of its
		// slot.
		replacesInSlot := s.Level() >= model.SlotLevel && t.Spec.HasData()
		for k := range s.index[byTaskNode].prefix(join(n.ID, t.Service) + sep) {
			o, ok := s.Task(model.TaskID(lastPart(k)))
			replaced := replacesInSlot && o.Slot == t.Slot
			if ok && !isNoRival(o) && o.Wanted() && !replaced {
				count++
			}
		}
		if count >= limit {
			return model.CauseMaxPerNode.Errorf("already at --replicas-max-per-node %d, as many as one node may have", limit)
		}
	}
	// A stopped task that only sends its last bytes needs no port for that, and a slow client must not keep it closed.
	yieldsPorts := func(o model.Task) bool {
		lingers := o.Desired >= model.DesireShutdown && o.Status.Cause.Code == model.CauseLingering
		return isNoRival(o) || lingers && s.Level() >= model.LingeringPortLevel
	}
	for _, p := range t.Ports {
		if p.Mode == model.PublishHost && s.isHostPortTaken(n.ID, p, yieldsPorts) {
			return model.CauseHostPort.Errorf("host port %s is taken", p)
		}
	}
	return nil
}

// containerLimitsLevel is the feature level from which containers need a node with the controllers of their limits.
const containerLimitsLevel = 6

// canLimit reports whether a node can enforce the limit of a cgroup controller on a task. A daemon without a cgroup of
// its own reports no controller at all, but runc can still limit containers there.
func (s *State) canLimit(t model.Task, n model.Node, controller string) bool {
	unknown := len(n.Description.Controllers) == 0 || s.Level() < containerLimitsLevel
	if t.Spec.Container != nil && unknown {
		return true
	}
	return slices.Contains(n.Description.Controllers, controller)
}

// Prepares reports whether a node and the cluster are new enough to prepare a task, such as by pulling its image, while
// its predecessor still runs on that node.
func (s *State) Prepares(n model.Node) bool {
	return min(s.Level(), n.Description.FeatureLevel) >= model.SlotLevel
}

func (s *State) isHostPortTaken(n model.NodeID, p model.PortSpec, except func(model.Task) bool) bool {
	prefix := string(n) + sep + portKey(p.Protocol, p.Published)
	onAllAddrs := hostKey(p.HostIP) == wildHost
	for k := range s.index[byHostPort].prefix(prefix) {
		host := k[len(prefix) : len(prefix)+addrKeyLen]
		holder, _ := s.Task(model.TaskID(lastPart(k)))
		sharesAddr := onAllAddrs || host == wildHost || host == hostKey(p.HostIP)
		if !except(holder) && sharesAddr && slices.ContainsFunc(holder.Ports, p.Clashes) { // the index has no IP families
			return true
		}
	}
	return false
}

func (c SetDesired) apply(x *tx) *Rejection {
	t, r := x.task(c.Task)
	switch {
	case r != nil:
		return r
	case t.Standalone():
		return reject(FailedPrecondition, "%s is stopped and removed there", x.s.describeSandbox(t))
	case c.Desired > model.DesireRemove:
		return reject(InvalidArgument, "desired state %s does not exist", c.Desired)
	case c.Desired < t.Desired:
		return reject(FailedPrecondition, "task %s is to be %s already", t.Name(), t.Desired)
	case c.Desired == t.Desired:
		return nil
	}
	if t.Desired <= model.DesireRunning && c.Desired > model.DesireRunning {
		t = x.withBalancingChange(t)
	}
	t.Desired = c.Desired
	if c.Note != "" {
		t.Note = c.Note
	}
	if t.StopReason == "" && x.s.Level() >= model.DecisionLevel {
		t.StopReason = c.Reason
	}
	if t.Desired >= model.DesireShutdown && t.Status.State < model.TaskAssigned {
		// No node knows the task, so no node will report its end.
		t.Status = model.TaskStatus{State: model.TaskShutdown, At: x.m.At, Message: "stopped before it had a node"}
		if c.SpareRest { // skip the reuse delay of its addresses
			x.endUnplacedTask(t)
		} else {
			x.endTask(t)
		}
		return nil
	}
	put(x, t)
	return nil
}

func (c UpdateTaskStatus) apply(x *tx) *Rejection {
	if c.Status.State <= model.TaskAssigned || c.Status.State >= model.TaskOrphaned {
		return reject(InvalidArgument, "%s is not a state that a node reports", c.Status.State)
	}
	t, r := x.task(c.Task)
	if r != nil || t.Node != c.Node || t.Status.State < model.TaskAssigned {
		return nil // the task was removed, or is not on this node
	}
	if n, ok := x.s.Node(t.Node); !ok || c.Epoch != 0 && c.Epoch != n.Epoch {
		return nil // the node was removed, or its agent has restarted since
	}
	if t.Standalone() {
		x.setSandboxStatus(t, c.Status)
		return nil
	}
	if old := t.Status.State; old.Terminal() || c.Status.State < old || c.Status == t.Status {
		return nil // a late or repeated report
	}
	beginsToRun := t.Status.State < model.TaskRunning && c.Status.State == model.TaskRunning
	if beginsToRun && t.Desired <= model.DesireRunning {
		t = x.withBalancingChange(t)
	}
	t.Status = c.Status
	x.recordDataNode(t)
	switch st := t.Status.State; {
	case !st.Terminal():
		put(x, t)
	case c.SlotInherits && st != model.TaskShutdown && t.Desired <= model.DesireRunning:
		// The task has ended by itself. Its slot becomes the heir of its addresses: it may have them again during their
		// reuse delay.
		x.endTaskWithHeir(t)
	default:
		x.endTask(t)
	}
	x.recordLocalBinds(t)
	return nil
}

// withBalancingChange returns t with the revision of this command in Balanced. From that revision on, load balancers
// must treat the task differently.
func (x *tx) withBalancingChange(t model.Task) model.Task {
	x.beginWrite() // raises the revision, unless the command has done so already
	t.Balanced, t.BalancedAt = x.s.revision, x.m.At
	return t
}

// endTask stores a task that has ended, and frees its addresses unless its slot keeps them.
func (x *tx) endTask(t model.Task) {
	put(x, t)
	endpoints := x.s.endpointsOf(t.ID)
	for _, e := range endpoints {
		remove[model.Endpoint](x, e.ID)
	}
	x.keepSlotAddrs(t, endpoints)
}

func (c SetTaskMessage) apply(x *tx) *Rejection {
	t, r := x.task(c.Task)
	if r != nil {
		return r
	}
	waitsForPlanners := t.Status.State < model.TaskAssigned || x.s.Shared().AwaitsEndpoints(&t)
	if waitsForPlanners && t.Status.Message != c.Message {
		t.Status.Message, t.Status.Cause = c.Message, c.Cause
		put(x, t)
	}
	return nil
}

func (c RemoveTask) apply(x *tx) *Rejection {
	t, r := x.task(c.ID)
	switch {
	case r != nil:
		return r
	case t.Standalone():
		return reject(FailedPrecondition, "%s is stopped and removed there", x.s.describeSandbox(t))
	case !t.Status.State.Terminal() && t.Status.State >= model.TaskAssigned:
		return reject(FailedPrecondition, "task %s is %s: stop it first", t.Name(), t.Status.State)
	}
	for _, e := range x.s.endpointsOf(t.ID) {
		remove[model.Endpoint](x, e.ID)
	}
	remove[model.Task](x, t.ID)
	x.countRemovedTask(t)
	return nil
}
