package dashboard

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/backends"
	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// object is an object for the page's script. Its ids are short, and its times are Unix milliseconds. Commands,
// environments and labels other than the stack are left out, because they may contain secrets.
type object = map[string]any

func short[T ~string](id T) string { return model.ShortID(id) }

// tables converts the snapshot to the objects of the page.
func (s *snapshot) tables(fs findings) tables {
	t := tables{}
	fs.addTo(t)
	cluster := object{"id": short(s.id)}
	if !s.asOf.IsZero() {
		cluster["asOf"] = s.asOf.UnixMilli()
	}
	t.put("cluster", "self", cluster)
	nodes := map[model.NodeID]model.Node{}
	for _, n := range s.nodes {
		nodes[n.ID] = n
		t.put("node", short(n.ID), s.node(n, fs))
	}
	for _, service := range s.services {
		t.put("service", short(service.ID), serviceOf(service, fs))
	}
	for _, a := range s.floating {
		t.put("address", short(a.ID), addressOf(a, fs))
	}
	held := s.heldAddrs()
	for _, n := range s.networks {
		t.put("network", short(n.ID), s.network(n, held[n.ID], fs))
	}
	endpoints := map[model.TaskID][]model.Endpoint{}
	for _, e := range s.endpoints {
		endpoints[e.Task] = append(endpoints[e.Task], e)
	}
	choice := backends.NewChoice(s.nodes)
	choice.Add(s.tasks...)
	for _, task := range s.tasks {
		if task.Status.State != model.TaskShutdown { // each update leaves such a task in each slot
			t.put("task", short(task.ID), taskOf(task, nodes[task.Node], endpoints[task.ID], choice.Includes(task)))
		}
	}
	return t
}

func (s *snapshot) node(n model.Node, fs findings) object {
	var manager *pb.ManagerStatus
	if i := slices.IndexFunc(s.managers, func(m *pb.ManagerStatus) bool { return m.GetNode() == string(n.ID) }); i >= 0 {
		manager = s.managers[i]
	}
	degraded := []object{}
	for _, p := range n.Degraded {
		degraded = append(degraded, object{"published": p.Published, "protocol": p.Protocol.String()})
	}
	conditions := []object{}
	for _, f := range n.Failures {
		if n.Status.State == model.NodeReady && f.Part != model.PartSomePaths { // those are another node's fault
			conditions = append(conditions, object{"part": f.Part, "why": f.Why})
		}
	}
	d := n.Description
	return fs.judge("node", short(n.ID), nodeHealth(n)).addTo(object{
		"name": n.Name(), "role": n.Spec.Role.String(), "availability": n.Spec.Availability.String(),
		"ready": n.Status.State == model.NodeReady, "since": n.Status.Since.UnixMilli(), "degraded": degraded,
		"leader": manager.GetLeader(), "voter": manager != nil && !manager.GetLearner(),
		"reachable": manager.GetReachable(), "conditions": conditions,
		"addr": cmp.Or(d.GossipAddr.Addr(), d.VTEP), "vtep": d.VTEP, "mtu": d.UnderlayMTU,
		"version": d.Version, "kernel": d.Kernel, "balancer": d.Balancer,
		"outboundOnly": d.OutboundOnly, "seenFrom": d.SeenFrom, "paths": ordered.Map(n.Paths, model.PeerPath.String),
	})
}

func serviceOf(s serviceWithStatus, fs findings) object {
	ports, networks := []object{}, []object{}
	for _, p := range s.Ports {
		port := object{
			"published": p.Published, "target": p.Target, "protocol": p.Protocol.String(),
			"host": p.Mode == model.PublishHost, "hostIP": p.HostIP,
		}
		if p.IsPrivate() {
			port["private"] = p.HostText()
		}
		ports = append(ports, port)
	}
	mode := s.Spec.Task.NetworkMode // as in --network
	for _, a := range s.Spec.Networks {
		if a.Network == model.PredefinedNetworkID(model.DriverHost) {
			mode = model.DriverHost
			continue
		}
		networks = append(networks, object{"id": short(a.Network), "vips": s.VIPOn(a.Network), "aliases": a.Aliases})
	}
	image := ""
	if ref, err := model.ParseImage(s.Spec.Task.Image()); err == nil {
		image = ref.Short()
	}
	return fs.judge("service", short(s.ID), serviceHealth(s)).addTo(object{
		"name": s.Spec.Name, "mode": s.Spec.Mode.String(), "running": s.Running, "desired": s.Desired,
		"ports": ports, "networks": networks, "checked": s.Spec.Task.Health != nil, "update": s.Update.Message,
		"balancing": balancingOf(s.Spec), "stack": s.Spec.Labels[compose.LabelStack], "image": image,
		"completed": s.Completed, "expected": expectedTasks(s), "networkMode": mode,
	})
}

func addressOf(a model.FloatingAddress, fs findings) object {
	h := health{level: good, state: "held"}
	holder, held := a.Holder()
	if !held {
		h = health{level: warning, state: "no holder"}
	}
	return fs.judge("address", short(a.ID), h).addTo(object{
		"name": a.Spec.Name, "ips": a.Spec.IPs, "constraints": a.Spec.Constraints,
		"node": short(holder.Node), "interface": holder.Interface, "since": holder.Since.UnixMilli(),
	})
}

// balancingOf returns a service's choice of balancing in words, or an empty string.
func balancingOf(s model.ServiceSpec) string {
	var words []string
	if len(s.Prefer) > 0 {
		words = append(words, "prefers "+strings.Join(s.Prefer, ", then "))
	}
	if s.Affinity != model.AffinityNone {
		words = append(words, "affinity "+s.Affinity.String())
	}
	if s.Balance != model.BalanceAuto {
		words = append(words, s.Balance.String())
	}
	return strings.Join(words, "; ")
}

func taskOf(t model.Task, n model.Node, endpoints []model.Endpoint, isBackend bool) object {
	addrs := map[string][]netip.Addr{} // by network
	for _, e := range endpoints {
		for _, p := range e.Addrs {
			addrs[short(e.Network)] = append(addrs[short(e.Network)], p.Addr())
		}
	}
	name := strings.TrimSuffix(t.Name(), "."+string(t.ID))
	if t.Slot == 0 && !t.Standalone() {
		name = t.ServiceName + "." + n.Name()
	}
	return taskHealth(t, n).addTo(object{
		"name": name, "service": short(t.In()), "node": short(t.Node), "addrs": addrs, "since": t.Status.At.Unix() * 1000,
		"ended":   t.Status.State.Terminal(),
		"running": t.Status.State == model.TaskRunning && n.Status.State != model.NodeDown,
		"backend": isBackend, "lost": n.Status.State == model.NodeDown,
	})
}

// heldAddrs returns the addresses of endpoints, services and nodes, by network.
func (s *snapshot) heldAddrs() map[model.NetworkID][]netip.Addr {
	held := map[model.NetworkID][]netip.Addr{}
	add := func(n model.NetworkID, addrs []netip.Prefix) {
		for _, p := range addrs {
			held[n] = append(held[n], p.Addr())
		}
	}
	for _, e := range s.endpoints {
		add(e.Network, e.Addrs)
	}
	for _, service := range s.services {
		for _, v := range service.VIPs {
			held[v.Network] = append(held[v.Network], v.Addr)
		}
	}
	if i := slices.IndexFunc(s.networks, func(n ops.Network) bool { return n.Spec.Ingress }); i >= 0 {
		for _, n := range s.nodes {
			add(s.networks[i].ID, n.Ingress)
		}
	}
	return held
}

// network has the protections internal and encrypted only while no change of them is under way.
func (s *snapshot) network(n ops.Network, held []netip.Addr, fs findings) object {
	h, subnets := networkHealth(n, s.encrypts), []object{}
	room := ipam.RoomAmong(n.Network, held)
	for _, sub := range n.Subnets {
		used, free := ipam.Usage(sub, held)
		subnets = append(subnets, object{
			"prefix": sub.Prefix, "gateway": sub.Gateway, "used": used, "free": free,
			"adding": sub.Adding, "removing": sub.Removing,
		})
	}
	return fs.judge("network", short(n.ID), h).addTo(object{
		"name": n.Spec.Name, "driver": n.Spec.Driver, "vni": uint32(n.VNI), "subnets": subnets,
		"ingress": n.Spec.Ingress, "internal": n.Spec.Internal && !n.Closing, "attachable": n.Spec.Attachable,
		"encrypted": n.Encrypted && !n.Switching, "multicast": n.Spec.Multicast, "used": room.Used, "free": room.Free,
	})
}

func driftOf(d *pb.NodeDrift) object {
	events := []object{}
	for _, e := range d.GetEvents() {
		detail := e.GetDetail()
		if e.GetKind() == "sandbox" {
			detail = model.PartSandbox(e.GetName()) + ": " + detail
		}
		events = append(events, object{"at": e.GetAt().AsTime().UnixMilli(), "detail": detail})
	}
	return object{"repaired": d.GetRepaired(), "events": events, "error": d.GetError()}
}
