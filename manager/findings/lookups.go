package findings

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/spelling"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// NamesOf returns the names by which the members of its networks find a service.
func NamesOf(s model.Service) []string {
	names := []string{s.Spec.Name, "tasks." + s.Spec.Name}
	if stack := s.Spec.Labels[dnsnames.LabelStack]; stack != "" && s.Spec.Task.SidecarOf() != "" {
		names = append(names, strings.TrimPrefix(s.Spec.Name, stack+"_")) // a client may expect the usual alias
	}
	for _, a := range s.Spec.Networks {
		names = append(names, a.Aliases...)
	}
	return names
}

func sameStack(a, b model.Service) bool {
	stack := a.Spec.Labels[dnsnames.LabelStack]
	return stack != "" && stack == b.Spec.Labels[dnsnames.LabelStack]
}

// whyUnresolved looks for the service that a client may have meant by a name.
func (c client) whyUnresolved(f *pb.FailingTarget) reason {
	const checkSettings = "correct the name in the program's settings"
	name := f.GetName()
	if f.GetStep().GetStep() == "to" {
		return reason{text: "That is not a host name", cure: checkSettings + ": remove the scheme or port from it"}
	}
	var near, services []string
	for _, s := range c.neighbours(c.service) {
		near = append(near, NamesOf(s)...)
		services = append(services, s.Spec.Name)
	}
	var elsewhere []string // services of other stacks with that alias
	for s := range c.View.Services() {
		called := slices.ContainsFunc(NamesOf(s), func(n string) bool { return strings.EqualFold(n, name) })
		reachable := s.ID == c.service.ID || slices.Contains(services, s.Spec.Name)
		switch {
		case !called || s.Removing:
		case reachable && (rollsOut(c.service) || rollsOut(s)):
			return reason{} // the update may add the network
		case reachable:
		case strings.EqualFold(s.Spec.Name, name) || sameStack(s, c.service):
			return c.onOtherNetwork(s)
		default:
			elsewhere = append(elsewhere, s.Spec.Name)
		}
	}
	unknown := "No service on its networks has that name"
	switch hint := spelling.Hint(name, near); {
	case hint != "":
		return reason{text: unknown + hint, cure: checkSettings}
	case name == "host.docker.internal":
		return reason{text: "Only Docker Desktop defines that name",
			cure: "use the node's address, or " + update(c.service, "--host-add", name+":host-gateway")}
	case strings.Contains(name, ".") && c.onlyInternal(c.task):
		return reason{text: "All its networks are internal, so names outside the cluster do not resolve",
			cure: addWayOut}
	case strings.Contains(name, "."):
		return reason{text: "A trace fails, too: " + f.GetStep().GetWhy(),
			cure: checkSettings + ", or set a DNS server that knows it with " + update(c.service, "--dns", "ADDRESS")}
	case len(services) > 0:
		unknown += "; the services there are " + few(services)
	}
	if len(elsewhere) > 0 {
		unknown += ". On other networks, it means " + few(elsewhere)
	}
	return reason{text: unknown, cure: checkSettings + ", or give a service on a shared network that alias"}
}

func rollsOut(s model.Service) bool {
	return s.Update.State == model.UpdateRunning || s.Update.State == model.UpdateRollingBack
}

// onOtherNetwork explains that the client shares no network with a server.
func (c client) onOtherNetwork(server model.Service) reason {
	r := reason{text: c.service.Spec.Name + " shares no network with " + server.Spec.Name, certain: true}
	theirs := c.networkNames(server)
	ours := c.networkNames(c.service)
	switch {
	case server.Spec.Task.SidecarOf() != "":
		r.text = server.Spec.Name + " is a sidecar, which has no name of its own"
		r.cure = "connect to " + server.Spec.Task.SidecarOf() + ", or to localhost from the same network namespace"
	case server.Spec.Task.NetworkMode != "" || c.service.Spec.Task.NetworkMode != "":
		r.cure = "replace the network none by a shared one, with --network-rm and --network-add"
	case model.OnHost(server.Spec.Networks):
		r.text += ", which is on the network host"
		r.cure = "connect to the address of its node"
	case len(theirs) > 0:
		r.text += ", which is on " + few(theirs)
		r.cure = update(c.service, "--network-add", theirs[0])
		if len(ours) > 0 {
			r.cure += ", or " + update(server, "--network-add", ours[0])
		}
	case len(ours) > 0:
		r.cure = update(server, "--network-add", ours[0])
	default:
		r.cure = "create an overlay network, and add it to both with --network-add"
	}
	return r
}

// networkNames returns the names of a service's networks.
func (c client) networkNames(s model.Service) (names []string) {
	for _, a := range s.Spec.Networks {
		if n, ok := c.View.Network(a.Network); ok {
			names = append(names, n.Spec.Name)
		}
	}
	return names
}

const addWayOut = "if it needs outside access, add a network that is not internal"

// onlyInternal reports whether a task has no way out of its networks.
func (in Input) onlyInternal(t *model.Task) bool {
	leadsOut := func(a model.NetworkAttachment) bool {
		n, _ := in.View.Network(a.Network)
		return !n.Spec.Internal
	}
	return len(t.Networks) > 0 && !slices.ContainsFunc(t.Networks, leadsOut)
}

// deadNameServers reports that no server of a task's --dns answers.
func (in Input) deadNameServers(s model.Service, t *model.Task, dead []string) Finding {
	const effect = ": external names do not resolve"
	servers := "the name server of --dns " + few(dead)
	first, _ := netip.ParseAddr(dead[0])
	hasServer := func(a model.NetworkAttachment) bool {
		n, _ := in.View.Network(a.Network)
		_, has := n.SubnetOf(first)
		return has
	}
	o := ServiceObject(s)
	if in.onlyInternal(t) && !slices.ContainsFunc(t.Networks, hasServer) {
		return o.wrong("name-server", "its networks are internal, and do not reach "+servers+effect, addWayOut)
	}
	return o.wrong("name-server", "no answer from "+servers+effect,
		"start that DNS server, or set another with "+update(s, "--dns", "ADDRESS"))
}
