package records

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// TestRecords runs scripts. These lines build an assignment set and a gossip view:
//
//	network NAME [ingress]
//	service NAME network=NET[,…] [vip=ADDR[,…]] [mode=dnsrr] [alias=NAME[,…]] [port=[NAME:]TARGET[/PROTO][,…]]
//	task SERVICE.SLOT node=NODE network=NET addr=ADDR[,…] [state=…] [desired=…] [alias=NAME[,…]]
//	row TASK up|ready|draining, node NAME alive|dead
//
// These lines query them: records, lookup networks=A,B NAME…, servers networks=A,B NAME…, reverse networks=A,B ADDR…
func TestRecords(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		w := &world{set: model.EmptyAssignmentSet(), view: gossip.View{Endpoints: map[model.EndpointID]gossip.EndpointRow{}, Nodes: map[model.NodeID]gossip.Liveness{}}}
		w.set.Self = "n1"
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string { return w.run(t, d) })
	})
}

type world struct {
	set  model.AssignmentSet
	view gossip.View
}

func (w *world) run(t *testing.T, d *datadriven.TestData) string {
	r := Compute(w.set, w.view)
	switch d.Cmd {
	case "records":
		return r.String()
	case "lookup":
		return w.ask(d, func(nets []model.NetworkID, name string) string {
			a, ok := r.Lookup(Client{Networks: nets}, name)
			if !ok {
				return "not known"
			}
			return fmt.Sprint(a.Addrs)
		})
	case "servers":
		return w.ask(d, func(nets []model.NetworkID, name string) string {
			s, ok := r.Services(Client{Networks: nets}, name)
			if !ok {
				return "not known"
			}
			return fmt.Sprint(s)
		})
	case "reverse":
		return w.ask(d, func(nets []model.NetworkID, addr string) string {
			name, ok := r.Reverse(nets, netip.MustParseAddr(addr))
			if !ok {
				return "not known"
			}
			return name
		})
	}
	for _, line := range append([]string{""}, strings.Split(d.Input, "\n")...) {
		words := strings.Fields(line)
		if line == "" {
			words = strings.Fields(d.Cmd + " " + strings.Join(args(d), " "))
		}
		if words[0] == "set" {
			continue
		}
		if err := w.object(words); err != nil {
			t.Fatalf("%s: %v", d.Pos, err)
		}
	}
	return ""
}

// networkID returns the id of a network. The predefined bridge has a special one.
func networkID(name string) model.NetworkID {
	if name == model.DriverBridge {
		return model.PredefinedNetworkID(name)
	}
	return model.NetworkID("id-" + name)
}

func args(d *datadriven.TestData) []string {
	var out []string
	for _, a := range d.CmdArgs {
		out = append(out, a.Key)
	}
	return out
}

func (w *world) ask(d *datadriven.TestData, one func([]model.NetworkID, string) string) string {
	var nets []model.NetworkID
	var out []string
	for _, a := range d.CmdArgs {
		if a.Key == "networks" {
			for _, v := range strings.Split(strings.Join(a.Vals, ","), ",") {
				nets = append(nets, networkID(v))
			}
			continue
		}
		out = append(out, a.Key+": "+one(nets, a.Key))
	}
	return strings.Join(out, "\n")
}

func (w *world) object(words []string) error {
	opt := map[string][]string{}
	for _, word := range words[2:] {
		k, v, _ := strings.Cut(word, "=")
		opt[k] = strings.Split(v, ",")
	}
	name := words[1]
	switch words[0] {
	case "network":
		_, ingress := opt["ingress"]
		id := networkID(name)
		w.set.Networks[id] = model.Network{ID: id, Spec: model.NetworkSpec{Name: name, Ingress: ingress}}
	case "service":
		s := model.Service{ID: model.ServiceID(name), Spec: model.ServiceSpec{Name: name}}
		if opt["mode"] != nil {
			mode, err := model.ParseEndpointMode(opt["mode"][0])
			if err != nil {
				return err
			}
			s.Spec.EndpointMode = mode
		}
		for i, n := range opt["network"] {
			id := networkID(n)
			s.Spec.Networks = append(s.Spec.Networks, model.NetworkAttachment{Network: id, Aliases: opt["alias"]})
			if i < len(opt["vip"]) {
				s.VIPs = append(s.VIPs, model.VIP{Network: id, Addr: netip.MustParseAddr(opt["vip"][i])})
			}
		}
		for _, v := range opt["port"] {
			var p model.PortSpec
			v, proto, hasProto := strings.Cut(v, "/")
			if hasProto {
				p.Protocol, _ = model.ParseProtocol(proto)
			}
			if name, target, named := strings.Cut(v, ":"); named {
				p.Name, v = name, target
			}
			n, err := strconv.ParseUint(v, 10, 16)
			if err != nil {
				return err
			}
			p.Target = uint16(n)
			s.Ports = append(s.Ports, p)
		}
		w.set.Services[s.ID] = s
	case "task":
		return w.task(name, opt)
	case "row":
		id := model.EndpointID(name)
		state := map[string]gossip.EndpointState{"up": gossip.EndpointUp, "ready": gossip.EndpointReady, "draining": gossip.EndpointDraining}[words[2]]
		w.view.Endpoints[id] = gossip.EndpointRow{Owner: w.set.Endpoints[id].Node, State: state}
	case "node":
		w.view.Nodes[model.NodeID(name)] = map[string]gossip.Liveness{"alive": gossip.Alive, "dead": gossip.Dead}[words[2]]
	default:
		return fmt.Errorf("%q is no object", words[0])
	}
	return nil
}

func (w *world) task(name string, opt map[string][]string) error {
	service, _, inService := strings.Cut(name, ".")
	ep := model.PeerEndpoint{TaskName: name, State: model.TaskRunning, Desired: model.DesireRunning}
	ep.ID, ep.Task, ep.Node = model.EndpointID(name), model.TaskID("id0of"+name+"00000000000000000000000"), model.NodeID(opt["node"][0])
	ep.Network, ep.Aliases = networkID(opt["network"][0]), opt["alias"]
	if inService {
		ep.Service = model.ServiceID(service)
	}
	for _, a := range opt["addr"] {
		ep.Addrs = append(ep.Addrs, netip.MustParsePrefix(a))
	}
	if opt["state"] != nil {
		state, err := model.ParseTaskState(opt["state"][0])
		if err != nil {
			return err
		}
		ep.State = state
	}
	if opt["desired"] != nil {
		for d := model.DesireReady; d <= model.DesireRemove; d++ {
			if d.String() == opt["desired"][0] {
				ep.Desired = d
			}
		}
	}
	w.set.Endpoints[ep.ID] = ep
	return nil
}
