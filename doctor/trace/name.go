package trace

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/spelling"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// name resolves a name like the sandbox, and compares the result with the expected one.
func (t *tracer) name(name string) {
	deployment := dnsnames.Deployment(t.set.Tasks[t.stack].Spec.Labels)
	want, known := t.names.Lookup(records.Client{Networks: t.networks, Deployment: deployment}, name)
	got, err := t.probe.Resolve(t.ctx, t.stack, name)
	switch {
	case !known && err == nil && len(got) > 0:
		if t.ok("name", name+isExternalName+": the upstream DNS servers answer "+list(got)) {
			t.address(got[0])
		}
	case !known && t.byShortName(name):
	case !known:
		t.fail("name", name, t.unknown(name, err))
	case err != nil:
		t.fail("name", name,
			fmt.Sprintf("its resolver should answer %s, but the lookup fails: %v", list(want.Addrs), err))
	case len(want.Addrs) == 0:
		t.empty(name)
	case !slices.ContainsFunc(got, func(a netip.Addr) bool { return slices.Contains(want.Addrs, a) }):
		t.fail("name", name, fmt.Sprintf("stale DNS answer: its resolver returns %s instead of %s, "+
			"because it has not caught up with the managers", list(got), list(want.Addrs)))
	default:
		if !t.ok("name", name+" is "+list(got)) {
			return
		}
		if !want.Rotate {
			got = oneOfEach(got)
		}
		for _, a := range got { // the client may use any of them
			if !t.address(a) {
				return
			}
		}
	}
}

// oneOfEach returns the first address of each family, because a client may use either.
func oneOfEach(addrs []netip.Addr) []netip.Addr {
	out := addrs[:1:1]
	for _, a := range addrs[1:] {
		if a.Is6() != out[0].Is6() {
			return append(out, a)
		}
	}
	return out
}

// byShortName traces the path to a task by its name with a short id or none. Tables show such names, but they do not
// resolve. It returns false if there is no such task.
func (t *tracer) byShortName(name string) bool {
	var named []model.PeerEndpoint
	for _, id := range sorted(t.set.Endpoints) {
		ep := t.set.Endpoints[id]
		isReachable := ep.Service != "" && len(ep.Addrs) > 0 && !t.set.Networks[ep.Network].Spec.Ingress
		slot := short(ep.TaskName)
		if isReachable && (strings.EqualFold(slot, name) || strings.EqualFold(slot+"."+model.ShortID(ep.Task), name)) {
			named = append(named, ep)
		}
	}
	if len(named) == 0 {
		return false
	}
	shared := slices.IndexFunc(named, func(ep model.PeerEndpoint) bool { return slices.Contains(t.networks, ep.Network) })
	ep := named[max(shared, 0)]
	if t.note("name", name+" is "+addrsOf(ep), "it does not resolve: the task's name is "+ep.TaskName) {
		t.address(ep.Addrs[0].Addr())
	}
	return true
}

func list(addrs []netip.Addr) string {
	if len(addrs) == 0 {
		return "nothing"
	}
	out := make([]string, len(addrs))
	for i, a := range addrs {
		out[i] = a.String()
	}
	return strings.Join(out, ", ")
}

// notRunning describes the task of this node that has a name, if it has ended. Otherwise it returns "".
func (t *tracer) notRunning(name string) string {
	task, n := t.find(name)
	if n != 1 || !task.Status.State.Terminal() {
		return ""
	}
	return fmt.Sprintf("%s on this node has that name, but is not running: it is %s", t.describe(task), task.Status.State)
}

// unknown returns the reason why a sandbox cannot resolve a name.
func (t *tracer) unknown(name string, err error) string {
	if why := t.notRunning(name); why != "" {
		return why
	}
	var elsewhere []string
	for _, id := range sorted(t.set.Networks) {
		if slices.Contains(t.networks, id) {
			continue
		}
		if _, ok := t.names.Lookup(records.Client{Networks: []model.NetworkID{id}}, name); ok {
			elsewhere = append(elsewhere, t.network(id))
		}
	}
	slices.Sort(elsewhere)
	on := t.networkNames()
	switch {
	case len(elsewhere) > 0 && t.set.Tasks[t.stack].Standalone():
		return fmt.Sprintf("that name exists on network %s, but %s is on %s only: `swarmnet network connect %s %s`",
			strings.Join(elsewhere, ", "), t.from.Name(), on, elsewhere[0], t.from.Name())
	case len(elsewhere) > 0:
		return fmt.Sprintf("that name exists on network %s, but %s is on %s only: "+
			"`swarmnet service update --network-add %s %s`", strings.Join(elsewhere, ", "), short(t.from.Name()), on,
			elsewhere[0], t.set.Tasks[t.stack].ServiceName)
	case t.elsewhere(name) != "":
		return t.elsewhere(name)
	case t.onDefaultBridge():
		return "the default network bridge resolves no names: use addresses, or a network of your own"
	}
	outside := "the upstream DNS servers do not know it either"
	switch owner := t.set.Services[t.set.Tasks[t.stack].Service].Spec; {
	case slices.Contains(owner.AllowTo, model.NoDestination):
		outside = "service " + owner.Name + " resolves no outside names, because its egress policy is `none`"
	case err != nil && !errors.Is(err, ErrNoName):
		outside = "the upstream DNS lookup fails: " + err.Error()
	}
	why := fmt.Sprintf("no service, task or container on network %s has that name, and %s", on, outside)
	var names []string
	for _, ep := range t.set.Endpoints {
		if slices.Contains(t.networks, ep.Network) {
			names = append(names, cmp.Or(t.set.Services[ep.Service].Spec.Name, ep.TaskName))
		}
	}
	if hint := spelling.Hint(name, names); hint != "" || t.in.Elsewhere != nil {
		return why + hint
	}
	return why + "; only managers know the names of other networks: run the same trace on one"
}

func (t *tracer) elsewhere(name string) string {
	if t.in.Elsewhere == nil {
		return ""
	}
	return t.in.Elsewhere(name)
}

func (t *tracer) networkNames() string {
	if len(t.networks) == 0 {
		return "none"
	}
	out := make([]string, len(t.networks))
	for i, id := range t.networks {
		out[i] = t.network(id)
	}
	return strings.Join(out, ", ")
}

func (t *tracer) onDefaultBridge() bool {
	return len(t.networks) > 0 && !slices.ContainsFunc(t.networks, func(id model.NetworkID) bool {
		s := t.set.Networks[id].Spec
		return s.Driver != model.DriverBridge || s.Name != model.DriverBridge
	})
}

// empty explains why a known name has no address.
func (t *tracer) empty(name string) {
	bare := strings.TrimPrefix(name, "tasks.")
	for _, id := range sorted(t.set.Services) {
		s := t.set.Services[id]
		for _, n := range t.networks {
			suffix := "." + strings.ToLower(t.network(n))
			if strings.EqualFold(s.Spec.Name, bare) || strings.EqualFold(s.Spec.Name, strings.TrimSuffix(bare, suffix)) {
				t.say("name", OK, fmt.Sprintf("%s is service %s", name, s.Spec.Name), "")
				t.backends("vip", s, n)
				return
			}
		}
	}
	t.fail("name", name, cmp.Or(t.notRunning(name),
		"the name has no address, because no task or container with that name is running"))
}

// backends lists all tasks of a service on a network with their state, and returns the usable ones. If there are
// none, the step fails.
func (t *tracer) backends(step string, s model.Service, n model.NetworkID) []model.PeerEndpoint {
	var all []model.PeerEndpoint
	for _, id := range sorted(t.set.Endpoints) {
		if ep := t.set.Endpoints[id]; ep.Service == s.ID && ep.Network == n {
			all = append(all, ep)
		}
	}
	slices.SortFunc(all, func(a, b model.PeerEndpoint) int { return strings.Compare(a.TaskName, b.TaskName) })
	usable := gossip.Usable(t.set, t.in.View, all)
	var words []string
	for _, ep := range all {
		state := "usable"
		if !slices.ContainsFunc(usable, func(u model.PeerEndpoint) bool { return u.ID == ep.ID }) {
			state = "not usable, " + t.unusable(ep)
		}
		words = append(words, fmt.Sprintf("%s at %s (%s)", short(ep.TaskName), addrsOf(ep), state))
	}
	found := fmt.Sprintf("service %s on network %s: %s", s.Spec.Name, t.network(n), strings.Join(words, "; "))
	switch {
	case len(all) == 0:
		t.fail(step, "service "+s.Spec.Name+" on network "+t.network(n), "it has no task with an address: it is scaled to 0, or its tasks wait or have ended: `swarmnet service ps "+s.Spec.Name+"`")
	case len(usable) == 0:
		t.fail(step, found, "none of its tasks is ready for connections")
	case !t.ok(step, found):
		return nil
	}
	return usable
}

// unusable returns the reason why an endpoint accepts no connections.
func (t *tracer) unusable(ep model.PeerEndpoint) string {
	row, has := t.in.View.Row(ep.ID, ep.Node)
	switch {
	case ep.Node == "":
		return "it has no node yet"
	case ep.State.Terminal() || ep.Desired > model.DesireDraining:
		return "it is " + ep.State.String()
	case ep.Desired != model.DesireRunning:
		return "it is " + ep.Desired.String()
	case t.in.View.Gone(t.set, ep):
		return "its node " + t.node(ep.Node) + " is down"
	case has && row.State == gossip.EndpointDraining:
		return "it is draining"
	case has && row.State == gossip.EndpointUnhealthy:
		return "it is unhealthy"
	case has && row.State == gossip.EndpointUp:
		return "it is not healthy yet"
	case ep.State != model.TaskRunning && !has:
		return "it is " + ep.State.String()
	}
	return "its node " + t.node(ep.Node) + " may be unreachable"
}
