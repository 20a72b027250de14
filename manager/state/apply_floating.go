package state

import (
	"iter"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A floating address is an IP address for which one node answers at a time, its holder. On a LAN the nodes choose the
// holder among themselves, and only report it. A routed address is assigned by a hosting provider instead. Nodes report
// a claim for it, which is an offer to hold it, and the state gives one of them the grant: see grant.go.
//
// A report with an Interface means that its node holds the address. The reports of an address are in order of their
// Since, the newest last.

const (
	// maxFloating limits the floating addresses, because every change of a node's assignments lists them.
	maxFloating = 64
	// maxFloatingReports limits the reports of one address. A node that holds or claims the address is exempt.
	maxFloatingReports = 8
)

// FloatingAddresses returns all floating addresses, ordered by id.
func (s *State) FloatingAddresses() iter.Seq[model.FloatingAddress] { return values(&s.floating) }

// FloatingAddress returns the floating address with an id.
func (s *State) FloatingAddress(id model.FloatingID) (model.FloatingAddress, bool) {
	return value(&s.floating, string(id))
}

// FindFloating returns the floating address that ref refers to. Its IP addresses count as names.
func (s *State) FindFloating(ref string) (model.FloatingAddress, *Rejection) {
	a, ok := s.floatingNamed(ref)
	if ip, err := netip.ParseAddr(ref); !ok && err == nil {
		a, ok = s.floatingAt(ip)
	}
	name := func(a model.FloatingAddress) string { return a.Spec.Name }
	return findByRef(&s.floating, "address", ref, seqIf(a, ok), name)
}

func (s *State) floatingNamed(name string) (model.FloatingAddress, bool) {
	return s.floatingWith(func(spec model.FloatingSpec) bool { return spec.Name == name })
}

func (s *State) floatingAt(ip netip.Addr) (model.FloatingAddress, bool) {
	return s.floatingWith(func(spec model.FloatingSpec) bool { return slices.Contains(spec.IPs, ip) })
}

func (s *State) floatingWith(match func(model.FloatingSpec) bool) (model.FloatingAddress, bool) {
	for a := range s.FloatingAddresses() {
		if match(a.Spec) {
			return a, true
		}
	}
	return model.FloatingAddress{}, false
}

func (x *tx) floatingAddress(id model.FloatingID) (model.FloatingAddress, *Rejection) {
	a, ok := x.s.FloatingAddress(id)
	if !ok {
		return a, reject(NotFound, "address %s does not exist", id).about(model.FloatingAddress{ID: id})
	}
	return a, nil
}

func (c CreateFloating) apply(x *tx) *Rejection {
	a := model.FloatingAddress{ID: c.Address.ID, Spec: c.Address.Spec}
	switch level := x.s.Level(); {
	case level < model.FloatingLevel:
		return reject(FailedPrecondition, "%v", levelError("a floating address", model.FloatingLevel, level))
	case a.Spec.Routed && level < model.RoutedLevel:
		return reject(FailedPrecondition, "%v", levelError("a routed floating IP", model.RoutedLevel, level))
	case !model.ValidID(a.ID):
		return reject(InvalidArgument, "%q is not the id of an address", a.ID)
	case x.s.floating.has(string(a.ID)):
		return reject(AlreadyExists, "address %s exists already", a.ID)
	}
	if r := x.checkFloatingSpec(a.ID, a.Spec); r != nil {
		return r
	}
	if len(slices.Collect(x.s.FloatingAddresses())) >= maxFloating {
		return reject(FailedPrecondition, "the cluster has %d floating addresses: more are not possible", maxFloating)
	}
	for _, ip := range a.Spec.IPs {
		if r := x.checkFreeToFloat(ip); r != nil {
			return r.field("ips")
		}
	}
	put(x, a)
	x.result.ID = string(a.ID)
	return nil
}

func (x *tx) checkFloatingSpec(id model.FloatingID, spec model.FloatingSpec) *Rejection {
	if err := spec.Validate(); err != nil {
		return invalid(err)
	}
	if other, ok := x.s.floatingNamed(spec.Name); ok && other.ID != id {
		return reject(AlreadyExists, "address %s exists already: choose another name", spec.Name).
			about(other).field("name")
	}
	return nil
}

// checkFreeToFloat refuses an IP address that the cluster uses. A probe of the network would miss the address of a node
// that is switched off.
func (x *tx) checkFreeToFloat(ip netip.Addr) *Rejection {
	if other, ok := x.s.floatingAt(ip); ok {
		return reject(AlreadyExists, "%s belongs to address %s already", ip, other.Spec.Name).about(other)
	}
	for n := range x.s.Nodes() {
		if d := n.Description; d.VTEP.Unmap() == ip || d.GossipAddr.Addr().Unmap() == ip {
			return reject(FailedPrecondition, "%s is the address of node %s: choose a free one", ip, n.Name()).about(n)
		}
	}
	return nil
}

func (c UpdateFloating) apply(x *tx) *Rejection {
	a, r := x.floatingAddress(c.ID)
	if r == nil {
		r = x.checkFloatingSpec(c.ID, c.Spec)
	}
	switch {
	case r != nil:
		return r
	case c.Version != 0 && c.Version != a.Meta.Updated:
		return reject(FailedPrecondition, "address %s was changed meanwhile: read it again", a.Spec.Name).
			because(wire.ReasonVersionChanged).about(a)
	case !slices.Equal(c.Spec.IPs, a.Spec.IPs):
		return reject(InvalidArgument, "the IP addresses of %s cannot be changed: create another address", a.Spec.Name).
			field("ips")
	case c.Spec.Routed != a.Spec.Routed:
		return reject(InvalidArgument, "whether %s is routed cannot be changed: remove it, and create it again",
			a.Spec.Name).field("routed")
	case !reflect.DeepEqual(c.Spec, a.Spec):
		a.Spec = c.Spec
		a.Grant = x.s.nextGrant(a)
		put(x, a)
	}
	return nil
}

func (c MoveFloating) apply(x *tx) *Rejection {
	a, r := x.floatingAddress(c.ID)
	if r != nil {
		return r
	}
	holder, held := a.Holder()
	if !held {
		return reject(FailedPrecondition, "no node holds address %s: see `swarmnet address ls`", a.Spec.Name).about(a)
	}
	if c.To == holder.Node {
		return nil
	}
	if a.Spec.Routed {
		a.Grant, r = x.s.movedGrant(a, holder, c.To)
		if r != nil {
			return r
		}
	}
	a.Move = model.FloatingMove{Number: a.Move.Number + 1, From: holder.Node, To: c.To, At: x.m.At}
	put(x, a)
	return nil
}

func (c RemoveFloating) apply(x *tx) *Rejection {
	a, r := x.floatingAddress(c.ID)
	if r != nil {
		return r
	}
	var users []string
	usesAddress := func(p model.PortSpec) bool { return !p.IsPrivate() && slices.Contains(a.Spec.IPs, p.HostIP) }
	for v := range x.s.Shared().Services() {
		if !v.Removing && slices.ContainsFunc(v.Spec.Ports, usesAddress) {
			users = append(users, v.Spec.Name)
		}
	}
	if len(users) > 0 {
		return reject(FailedPrecondition, "address %s is in use by %s: unpublish its ports with "+
			"`swarmnet service update --publish-rm`", a.Spec.Name, describeServices(users)).
			because(wire.ReasonInUse).about(a)
	}
	remove[model.FloatingAddress](x, a.ID)
	return nil
}

func (c ReportFloating) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	if r == nil && c.Epoch == n.Epoch { // else it is from an earlier start of the agent
		x.setFloatingReports(n, c.Reports)
	}
	return r
}

// setFloatingReports replaces the reports of a node about all floating addresses.
func (x *tx) setFloatingReports(n model.Node, reports []model.FloatingReport) {
	for _, a := range slices.Collect(x.s.FloatingAddresses()) {
		if next, changed := withReport(a, n, reports, x.m.At); changed {
			a.Reports = next
			a.Grant = x.s.nextGrant(a)
			put(x, a)
		}
	}
}

// withReport returns the reports of an address, with that of node n updated. sent has the node's reports about all
// addresses.
func withReport(a model.FloatingAddress, n model.Node, sent []model.FloatingReport, now time.Time,
) (reports []model.FloatingReport, changed bool) {
	var oldReport, newReport model.FloatingReport
	oldIndex := slices.IndexFunc(a.Reports, func(r model.FloatingReport) bool { return r.Node == n.ID })
	reports = slices.Clone(a.Reports)
	if oldIndex >= 0 {
		oldReport, reports = a.Reports[oldIndex], slices.Delete(reports, oldIndex, oldIndex+1)
	}
	if i := slices.IndexFunc(sent, func(r model.FloatingReport) bool { return r.Address == a.ID }); i >= 0 {
		newReport = sent[i]
	}
	newReport.Node, newReport.NodeName, newReport.Since = n.ID, n.Name(), now
	if !a.Spec.Routed {
		newReport.Claim = model.FloatingClaim{}
	}
	holdsOrClaims := newReport.Interface != "" || newReport.Claim != model.FloatingClaim{}
	hasProblemToStore := newReport.Problem != "" && len(reports) < maxFloatingReports
	unchanged := newReport.Interface == oldReport.Interface && newReport.Problem == oldReport.Problem &&
		newReport.Claim == oldReport.Claim
	switch {
	case unchanged:
		return nil, false
	case !holdsOrClaims && !hasProblemToStore: // the node is left without a report
		if len(reports) == 0 {
			reports = nil // not an empty slice: a manager that has loaded a snapshot has nil here
		}
		return reports, oldIndex >= 0
	case newReport.Interface != "" && oldReport.Interface != "": // the node has held the address all along
		newReport.Since = oldReport.Since
		return slices.Insert(reports, oldIndex, newReport), true
	}
	return append(reports, newReport), true
}

// ShownReports returns the reports of an address for users. A node loses its report when it goes down, but keeps the
// address until another takes it. So if there is no report, each node that may be such a holder gets one.
func (s *State) ShownReports(a model.FloatingAddress) (out []model.FloatingReport) {
	if len(a.Reports) > 0 {
		return slices.Clone(a.Reports)
	}
	for n := range s.Nodes() {
		mayHold := a.Spec.Admits(n) && (!a.Spec.Routed || n.ID == a.Grant.Node)
		if mayHold && n.Status.State == model.NodeDown && len(out) < maxFloatingReports {
			out = append(out, model.FloatingReport{
				Address: a.ID, Node: n.ID, NodeName: n.Name(), Since: n.Status.Since,
				Problem: "it is down, but may still answer for the address; no other node has taken it",
			})
		}
	}
	// Put the node that went down last at the end, because FloatingAddress.Problem shows the last report.
	slices.SortStableFunc(out, func(a, b model.FloatingReport) int { return a.Since.Compare(b.Since) })
	return out
}

// Reported reports whether the state has these reports of a node, and no others.
func (s *State) Reported(node model.NodeID, reports []model.FloatingReport) bool {
	for a := range s.FloatingAddresses() {
		if _, changed := withReport(a, model.Node{ID: node}, reports, time.Time{}); changed {
			return false
		}
	}
	return true
}

// checkFloatingPorts checks the ports of the routing mesh that name a host address. That must be a floating IP, unless
// the port is private: open only at the nodes' own addresses in a range. An IPv6 address needs an ingress network with
// IPv6.
func (x *tx) checkFloatingPorts(id model.ServiceID, ports []model.PortSpec) *Rejection {
	old, _ := x.s.Service(id)
	ingress, _ := x.s.IngressNetwork()
	// The nodes' feature levels are checked only for the first port that a service gets on a floating IP. An older node
	// that has joined since must not prevent updates.
	levelsChecked := slices.ContainsFunc(old.Spec.Ports, model.PortSpec.Floats)
	for _, p := range ports {
		if p.IsPrivate() && p.HostIP.Is6() && !ingress.Spec.IPv6 {
			return reject(FailedPrecondition, "port %s needs IPv6, and the ingress network has none", p).field("ports")
		}
		if !p.Floats() {
			continue
		}
		if _, ok := x.s.floatingAt(p.HostIP); !ok {
			return reject(FailedPrecondition, "port %s asks for %s, which is no floating address: "+
				"create one with `swarmnet address create`, or publish with mode=host", p, p.HostIP).field("ports")
		}
		if p.HostIP.Is6() && !ingress.Spec.IPv6 {
			return reject(FailedPrecondition, "port %s asks for %s, and the ingress network has no IPv6",
				p, p.HostIP).field("ports")
		}
		if levelsChecked {
			continue
		}
		if r := x.checkNodeLevels(model.FloatingLevel, "a port on a floating address"); r != nil {
			return r
		}
		levelsChecked = true
	}
	return nil
}
