package findings

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The checks of a service's own connections and lookups.
const checkConnect, checkName = "connect", "name"

// reason explains why a destination fails. The zero value means that this will pass, as during a start.
type reason struct {
	text, cure string
	certain    bool
}

// unreached reports the destinations that the tasks of a service keep failing to reach.
func (in Input) unreached(s model.Service, tasks []*model.Task, checked map[model.TaskID]*pb.CheckedTask,
) (out []Finding) {
	type fault struct {
		check, to, server string
		reason
	}
	sums := map[fault]*pb.FailingTarget{}
	for _, t := range tasks {
		if checked[t.ID] == nil || !t.Wanted() {
			continue
		}
		from := client{in, s, t, checked}
		for _, f := range in.Round.Checkups[t.Node].GetFailing() {
			if f.GetClient() != string(t.ID) {
				continue
			}
			k := fault{check: checkName, to: f.GetName(), server: f.GetService()}
			if to, err := netip.ParseAddrPort(f.GetAddr()); err == nil {
				k.check = checkConnect
				k.to = destination(f, to)
				k.reason = from.whyUnreached(f, to)
			} else {
				k.reason = from.whyUnresolved(f)
			}
			if k.text == "" {
				continue
			}
			sum := cmp.Or(sums[k], &pb.FailingTarget{})
			sum.Lookups += f.GetLookups()
			sum.Resets += f.GetResets()
			sum.Unanswered += f.GetUnanswered()
			sums[k] = sum
		}
	}
	for k, sum := range sums {
		f := ServiceObject(s).note(k.check, symptom(k.to, sum)+". "+k.text, k.cure)
		f.server = k.server
		if k.certain {
			f.Verdict = doctor.Wrong
		}
		out = append(out, f)
	}
	slices.SortFunc(out, func(a, b Finding) int { return compareNames(a.Found, b.Found) })
	return sorted(out)[max(0, len(out)-2*mostCauses):] // faults and the highest counts come last
}

// destination returns an address as its client probably names it.
func destination(f *pb.FailingTarget, to netip.AddrPort) string {
	if f.GetService() == "" || f.GetGone() {
		return to.String()
	}
	return fmt.Sprint(f.GetService(), ":", to.Port())
}

func symptom(to string, f *pb.FailingTarget) string {
	resets := f.GetResets()
	all := resets + f.GetUnanswered()
	switch {
	case f.GetLookups() > 0:
		return fmt.Sprintf("%d of %[1]d lookups of the name %s have failed", f.GetLookups(), to)
	case resets == 0:
		return fmt.Sprintf("%d of %[1]d connections to %s got no answer", all, to)
	case resets == all:
		return fmt.Sprintf("%d of %[1]d connections to %s were refused", all, to)
	}
	return fmt.Sprintf("%d of %d connections to %s were refused, and the others got no answer", resets, all, to)
}

// client is a task with a failing destination.
type client struct {
	Input
	service model.Service
	task    *model.Task
	checked map[model.TaskID]*pb.CheckedTask
}

func (c client) young(t *model.Task) bool { return c.Round.Began.Sub(t.BalancedAt) < startTime }

// listeners returns the TCP sockets of a task.
func (c client) listeners(id model.TaskID) []socket {
	return only(socketsOf(c.checked[id]), func(k socket) bool { return k.protocol == "tcp" })
}

func atPort(sockets []socket, port uint16) []socket {
	return only(sockets, func(k socket) bool { return k.Port() == port })
}

// neighbours returns the other services on the networks of a service.
func (in Input) neighbours(of model.Service) (out []model.Service) {
	for s := range in.View.Services() {
		shared := func(a model.NetworkAttachment) bool { return s.On(a.Network) }
		if s.ID != of.ID && slices.ContainsFunc(of.Spec.Networks, shared) {
			out = append(out, s)
		}
	}
	return out
}

func (c client) whyUnreached(f *pb.FailingTarget, to netip.AddrPort) reason {
	const checkAddress = "check the address in the program's settings"
	step := f.GetStep()
	server, known := c.View.ServiceByName(f.GetService())
	switch {
	case step.GetStep() == "policy":
		return reason{text: "They are " + step.GetWhy()}
	case to.Addr().IsLoopback():
		return c.whyNotOnLoopback(to)
	case to.Addr().String() == overlay.HostAddr:
		return c.whyNotOnHost(f, to)
	case f.GetGone():
		return reason{text: "That is an old address of " + f.GetService() + ", which the program has cached",
			cure:    "make it resolve the name again; " + update(c.service, "--force") + " helps until the next change",
			certain: true}
	case known && f.GetTask() != "":
		return c.whyNotAtTask(server, f, to)
	case known:
		return c.whyNoTask(server)
	case step.GetStep() == "port" && f.GetResets() == 0:
		return reason{text: "That is " + step.GetFound() + ". A closed port would refuse them, so they are dropped",
			cure: "open the port in that host's firewall"}
	case step.GetStep() == "port":
		return reason{text: "That is " + step.GetFound() + ": " + step.GetWhy(),
			cure: "a program on that host must listen on " + to.String() + ", " +
				"and the host's firewall must allow that port"}
	case step.GetStep() == "address":
		return reason{text: "The address lies in a subnet of the cluster: " + step.GetWhy(),
			cure: "for a service, use its name on a shared network; " +
				"for a host outside, give the network a subnet that does not overlap"}
	case step.GetStep() != "probe":
		return reason{text: "A trace fails, too: " + step.GetWhy(), cure: checkAddress}
	case f.GetResets() > 0:
		return reason{text: "Nothing listens there, or a firewall rejects them",
			cure: checkAddress + ", and that the server runs and listens on it"}
	}
	return reason{text: "The cause is not known",
		cure: checkAddress + ", and the firewalls and routes between " + c.names(c.task.Node) + " and the server"}
}

// whyNotOnHost explains a destination at the address of host-gateway.
func (c client) whyNotOnHost(f *pb.FailingTarget, to netip.AddrPort) reason {
	host := "That is host-gateway, the task's own host " + c.names(c.task.Node)
	if f.GetResets() > 0 {
		return reason{text: host + ", where nothing listens on that address, or a firewall rejects them",
			cure: fmt.Sprintf("make the program there listen on 0.0.0.0:%d, not only on loopback or on the host's "+
				"LAN address", to.Port())}
	}
	return reason{text: host + ". A closed port would refuse them, so its firewall drops them",
		cure: fmt.Sprintf("allow them on that host, "+
			"for example with `ufw allow in on swarmnet0 to any port %d proto tcp`", to.Port())}
}

// whyNoTask explains a virtual IP without a backend.
func (c client) whyNoTask(server model.Service) reason {
	name := server.Spec.Name
	status := orchestrator.StatusIn(c.View, server)
	tasks := slices.Collect(c.View.Shared().TasksByService(server.ID))
	switch {
	case len(c.unplaced(server, status))+len(c.failing(server, tasks)) > 0:
		return reason{text: "No task of " + name + " is ready", cure: "see " + command("swarmnet", "doctor", name)}
	case status.Desired == 0 && !server.Spec.Mode.PerNode():
		return reason{text: name + " is scaled to 0", cure: command("swarmnet", "service", "scale", name+"=1")}
	}
	return reason{}
}

// whyNotAtTask compares the port with the sockets and the published ports of a server's task.
func (c client) whyNotAtTask(server model.Service, f *pb.FailingTarget, to netip.AddrPort) reason {
	t := c.View.Shared().Task(model.TaskID(f.GetTask()))
	if t == nil || !t.Wanted() || c.checked[t.ID] == nil {
		return reason{} // it comes or goes, or its node has a finding
	}
	name := server.Spec.Name
	sockets := c.listeners(t.ID)
	bound := atPort(sockets, to.Port())
	open := only(sockets, socket.open)
	serves := func(k socket) bool { return k.Addr() == to.Addr() || servesAll(k, to.Addr()) }
	if f.GetResets() == 0 || slices.ContainsFunc(bound, serves) {
		return reason{text: "They were sent to " + c.label(t) + " from " + c.names(c.task.Node),
			cure: "see the findings of " + name + " and of these nodes, and " +
				command("swarmnet", "trace", c.service.Spec.Name, destination(f, to))}
	}
	if len(bound) > 0 { // a database may listen on loopback while it is being initialised
		return reason{name + " listens only on " + describe(bound), "in " + name + ", " + listenOnAll, !c.young(t)}
	}
	for _, p := range server.Ports {
		if p.Published == to.Port() && len(atPort(open, p.Target)) > 0 {
			use := fmt.Sprint(name, ":", p.Target)
			return reason{fmt.Sprintf("%d is the published port; inside the network use %s", p.Published, use),
				"make " + c.service.Spec.Name + " connect to " + use, true}
		}
	}
	if c.young(t) && len(open) == 0 {
		return reason{}
	}
	return reason{text: name + " listens on " + describe(sockets),
		cure:    fmt.Sprintf("correct the port in %s, or make %s listen on %d", c.service.Spec.Name, name, to.Port()),
		certain: !c.young(t) && len(open) > 0}
}

// servesAll reports whether a socket listens on all addresses of a family. [::] usually includes IPv4.
func servesAll(k socket, family netip.Addr) bool {
	return k.Addr().IsUnspecified() && (k.Addr().Is6() || family.Is4())
}

// whyNotOnLoopback looks for the server that a client may have meant by localhost.
func (c client) whyNotOnLoopback(to netip.AddrPort) reason {
	const itself = "Inside a task, localhost is the task itself"
	own := c.listeners(c.task.ID)
	if bound := atPort(own, to.Port()); len(bound) > 0 {
		return reason{text: "The task itself listens only on " + describe(bound),
			cure: "connect to an address on which it listens"}
	}
	var meant []string
	for _, s := range append(c.neighbours(c.service), c.service) {
		for t := range c.View.Shared().TasksByService(s.ID) {
			if s.ID != c.service.ID && len(atPort(c.listeners(t.ID), to.Port())) > 0 {
				meant = append(meant, fmt.Sprint(s.Spec.Name, ":", to.Port()))
			}
		}
		for _, p := range s.Ports {
			ownTarget := s.ID == c.service.ID && p.Target == p.Published
			if p.Published == to.Port() && p.Protocol == model.TCP && !ownTarget {
				meant = append(meant, fmt.Sprint(s.Spec.Name, ":", p.Target))
			}
		}
	}
	switch {
	case len(meant) > 0:
		return reason{text: itself, cure: "to reach " + few(meant) + ", use that name and port instead of localhost"}
	case c.young(c.task) && len(own) == 0:
		return reason{}
	}
	return reason{text: itself + ", which listens on " + describe(own),
		cure: "for another service, use its name; for a program on the host, use the node's address"}
}

// behind returns a note for a finding of another service, if its errors may concern s: it is a client of
// s, or of the same stack.
func (in Input) behind(s model.Service, f Finding) (Finding, bool) {
	if f.ID == string(s.ID) || !f.showsErrors() {
		return f, false
	}
	other, _ := in.View.Service(model.ServiceID(f.ID))
	f.Verdict = doctor.Note
	return f, f.server == s.Spec.Name || sameStack(s, other)
}
