package findings

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// serving reports running tasks that cannot answer their clients, or cannot resolve names.
func (in Input) serving(s model.Service, tasks []*model.Task, checked map[model.TaskID]*pb.CheckedTask,
) []Finding {
	var causes byCause
	for _, t := range tasks {
		c := checked[t.ID]
		if c == nil || !t.Wanted() || in.View.NodeDown(t.Node) {
			continue
		}
		// During a rollout, an old task need not know the new ports.
		knowsPorts := !rollsOut(s) || t.SpecVersion == s.SpecVersion
		if knowsPorts && !s.Spec.Mode.IsJob() && !model.OnHost(t.Networks) {
			young := !in.impatient && in.Round.Began.Sub(t.BalancedAt) < startTime
			for _, f := range listening(s, t, socketsOf(c), young) {
				causes.add(in.label(t), f)
			}
		}
		for _, f := range in.pressureFindings(s, c) {
			causes.add(in.label(t), f)
		}
		if dead := c.GetDeadNameServers(); dead != nil {
			causes.add(in.label(t), in.deadNameServers(s, t, dead))
		}
	}
	return causes.all()
}

type socket struct {
	netip.AddrPort
	protocol string
}

func (s socket) String() string { return s.AddrPort.String() + "/" + s.protocol }
func (s socket) open() bool     { return !s.Addr().IsLoopback() }

// target is a port of a task.
type target struct {
	port     uint16
	protocol string
}

func (s socket) target() target        { return target{s.Port(), s.protocol} }
func targetOf(p model.PortSpec) target { return target{p.Target, p.Protocol.String()} }

func socketsOf(c *pb.CheckedTask) (out []socket) {
	for _, m := range c.GetSockets() {
		if at, err := netip.ParseAddrPort(m.GetAddr()); err == nil {
			out = append(out, socket{at, m.GetProtocol()})
		}
	}
	return out
}

func describe(sockets []socket) string {
	var texts []string
	for _, s := range sockets {
		texts = append(texts, s.String())
	}
	return cmp.Or(few(texts), "no port")
}

func only(sockets []socket, keep func(socket) bool) []socket {
	return slices.DeleteFunc(slices.Clone(sockets), func(s socket) bool { return !keep(s) })
}

const (
	listenOnAll = "make the program listen on 0.0.0.0 or [::]"
	// clientPorts is the first port that Linux gives to clients. A UDP socket there is seldom a server.
	clientPorts = 32768
	// startTime is the time that a program may take to open its first port.
	startTime = time.Minute
)

// listening compares the sockets of a task with the published ports. If the program serves some of them, an unused one
// is only a note, because stack files often publish all ports that a program may open.
func listening(s model.Service, t *model.Task, sockets []socket, young bool) (out []Finding) {
	o := ServiceObject(s)
	portsTo := map[target][]model.PortSpec{}
	for _, p := range s.Ports {
		portsTo[targetOf(p)] = append(portsTo[targetOf(p)], p)
	}
	published := func(k socket) bool { return portsTo[k.target()] != nil }
	sockets = only(sockets,
		func(k socket) bool { return k.protocol == "tcp" || k.Port() < clientPorts || published(k) })
	open := only(sockets, socket.open)
	if len(s.Ports) == 0 && len(s.Spec.Networks) > 0 && len(open) == 0 && len(sockets) > 0 {
		found := "the program listens only on " + describe(sockets) + ", which other tasks cannot reach"
		return []Finding{o.note("listen", found, "if other tasks should reach it, "+listenOnAll)}
	}
	socketsAt := map[target][]socket{}
	for _, k := range sockets {
		socketsAt[k.target()] = append(socketsAt[k.target()], k)
	}
	// With this capability, a program can redirect ports.
	redirects := t.Spec.AdministersNetwork()
	mayOpenLater := young && len(open) == 0 || slices.ContainsFunc(open, published)
	unpublished, all := only(open, func(k socket) bool { return !published(k) }), describe(sockets)
	for _, r := range unanswered(s.Ports, socketsAt) {
		p := r[0]
		bound := socketsAt[targetOf(p)]
		f := o.wrong("listen", r.leads()+", but the program listens only on "+describe(bound), listenOnAll)
		if len(bound) == 0 {
			f.Found = r.leads() + ", but the program listens on " + all
			f.Cure = cureForPort(s, portsTo[targetOf(p)], unpublished)
		}
		if len(bound) == 0 && len(r) > 1 {
			f.Cure = "unless the program opens these ports on demand, " + update(s, "--publish-rm", r.targets())
		}
		if redirects || len(bound) == 0 && mayOpenLater {
			f.Verdict = doctor.Note
		}
		out = append(out, f)
	}
	return out
}

// portRange has ports that differ only in their numbers, which ascend by one.
type portRange []model.PortSpec

// shortestRange is the number of ports from which a range gets one finding. Fewer may be neighbours by chance.
const shortestRange = 5

func (r portRange) targets() string {
	return fmt.Sprintf("%d-%d/%s", r[0].Target, r[len(r)-1].Target, r[0].Protocol)
}

func (r portRange) leads() string {
	if len(r) == 1 {
		return fmt.Sprintf("published port %d routes to %d/%s", r[0].Published, r[0].Target, r[0].Protocol)
	}
	return fmt.Sprintf("published ports %d-%d route to %s", r[0].Published, r[len(r)-1].Published, r.targets())
}

// unanswered returns the TCP and UDP ports without a socket that clients can reach, as ranges or one by one.
func unanswered(ports []model.PortSpec, socketsAt map[target][]socket) (out []portRange) {
	for len(ports) > 0 {
		bound := socketsAt[targetOf(ports[0])]
		n := 1
		for len(bound) == 0 && n < len(ports) && follows(ports[n], ports[n-1]) && socketsAt[targetOf(ports[n])] == nil {
			n++
		}
		if n < shortestRange {
			n = 1
		}
		if ports[0].Protocol != model.SCTP && !slices.ContainsFunc(bound, socket.open) {
			out = append(out, ports[:n])
		}
		ports = ports[n:]
	}
	return out
}

// follows reports whether p is the next port of a range.
func follows(p, previous model.PortSpec) bool {
	previous.Published++
	previous.Target++
	return p == previous
}

// cureForPort proposes to lead the ports with one target to an unpublished socket: one with the same number, or else
// the same protocol.
func cureForPort(s model.Service, ports []model.PortSpec, unused []socket) string {
	p := ports[0]
	target := fmt.Sprintf("%d/%s", p.Target, p.Protocol)
	likely := slices.Concat(only(unused, func(k socket) bool { return k.Port() == p.Target }),
		only(unused, func(k socket) bool { return k.protocol == p.Protocol.String() }))
	if len(likely) == 0 {
		return "unless the program is still starting, make it listen on 0.0.0.0:" + target +
			", or " + update(s, "--publish-rm", target)
	}
	flags := []string{"--publish-rm", target}
	for _, q := range ports {
		text := fmt.Sprintf("%d:%d/%s", q.Published, likely[0].Port(), likely[0].protocol)
		if q.Mode == model.PublishHost || q.HostIP.IsValid() {
			text = fmt.Sprintf("published=%d,target=%d,protocol=%s,mode=%s",
				q.Published, likely[0].Port(), likely[0].protocol, q.Mode)
		}
		if q.HostIP.IsValid() {
			text += ",ip=" + q.HostText()
		}
		flags = append(flags, "--publish-add", text)
	}
	return update(s, flags...) + ", or make the program listen on " + target
}
