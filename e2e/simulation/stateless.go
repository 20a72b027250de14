package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// This file has the commands for services without data. The managers may refuse any of them.

// overlays returns the networks that users have created for tasks, by name.
func (w *World) overlays() []model.Network {
	all := filter(slices.Collect(w.truth().Networks()), func(n model.Network) bool { return !n.Spec.Ingress && !n.Spec.LAN })
	slices.SortFunc(all, func(a, b model.Network) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	return all
}

func (d *driver) pickNetwork(all []model.Network) model.Network {
	return pickBy(d, "network", all, func(n model.Network) string { return n.Spec.Name })
}

func (d *driver) createStateless() {
	spec := d.pickStateless(d.newName("s"))
	if d.flag("protected", 2) {
		spec.AllowFrom = d.pickClients()
	}
	_, _ = d.createService(spec)
}

// createChain creates services of which most accept only the one before.
func (d *driver) createChain() {
	client := d.pickClients()
	for _, letter := range "abcde" {
		spec := d.pickStateless(d.newName(string(letter)))
		spec.Replicas = min(spec.Replicas, pick[uint32](d, "most", 1, 2))
		if !d.flag("open", 4) {
			spec.AllowFrom = client
		}
		_, _ = d.createService(spec)
		client = []string{spec.Name}
		if d.flag("outside", 3) {
			client = append(client, outsideClient.String())
		}
	}
}

func (d *driver) pickStateless(name string) model.ServiceSpec {
	spec := newSpec(name, stateless)
	spec.Replicas = pick[uint32](d, "replicas", 1, 2, 2, 3, 4)
	if d.flag("global", 5) {
		spec.Mode, spec.Replicas = model.Global, 0
	}
	first := d.pickNetwork(d.overlays())
	for _, n := range d.overlays() {
		if n.ID == first.ID || d.flag(n.Spec.Name, 3) {
			spec.Networks = append(spec.Networks, model.NetworkAttachment{Network: n.ID, Aliases: []string{"any"}})
		}
	}
	if d.flag("dnsrr", 3) {
		spec.EndpointMode = model.EndpointDNSRR
	} else {
		spec.Ports = []model.PortSpec{{Target: 80}}
	}
	spec.Update.Parallelism = pick[uint32](d, "parallelism", 1, 0, 2)
	spec.Update.Order = pick(d, "order", model.StopFirst, model.StartFirst)
	if d.flag("waits-for-node", 3) {
		spec.Task.NodeLoss.Action = model.NodeLossWait
	}
	return spec
}

// pickClients returns a policy that allows one service, and perhaps the client of the published ports.
func (d *driver) pickClients() (allowed []string) {
	if client, ok := d.pickService(stateless); ok {
		allowed = []string{client.Spec.Name}
	}
	if d.flag("outside", 3) {
		allowed = append(allowed, outsideClient.String())
	}
	return allowed
}

func (d *driver) changeStateless(change func(*model.ServiceSpec)) {
	if v, ok := d.pickService(stateless); ok {
		change(&v.Spec)
		_, _ = d.updateService(v)
	}
}

func (d *driver) updateStateless() {
	d.changeStateless(func(spec *model.ServiceSpec) { spec.Task.ForceUpdate++ })
}

func (d *driver) scaleStateless() {
	d.changeStateless(func(spec *model.ServiceSpec) {
		if spec.Mode.HasSlots() {
			spec.Replicas = pick[uint32](d, "to", 0, 1, 2, 3, 5)
		}
	})
}

func (d *driver) changePolicy() {
	d.changeStateless(func(spec *model.ServiceSpec) {
		spec.AllowFrom = nil
		if !d.flag("open", 4) {
			spec.AllowFrom = d.pickClients()
		}
	})
}

func (d *driver) removeStateless() {
	if v, ok := d.pickService(stateless); ok {
		_, _ = d.api.RemoveService(d.ctx, ref(v.ID))
	}
}

func (d *driver) rollBackStateless() { d.rollBack(stateless) }

func (d *driver) rollBack(t topic) {
	if v, ok := d.pickService(t); ok && v.Previous != nil {
		_, _ = d.api.RollbackService(d.ctx, ref(v.ID))
	}
}

// takePort hands movingPort to a service.
func (d *driver) takePort() {
	if v, ok := d.pickService(stateless); ok && v.Spec.EndpointMode != model.EndpointDNSRR {
		ports := []*pb.PortSpec{wire.PortSpecToProto(movingPort)}
		_, _ = d.api.TakePorts(d.ctx, &pb.TakePortsRequest{Ref: string(v.ID), Ports: ports})
	}
}

func (d *driver) rebalance() {
	if v, ok := d.pickService(stateless); ok {
		d.data.hasInterventions = true
		_, _ = d.api.RebalanceServices(d.ctx, &pb.RebalanceServicesRequest{Services: []string{string(v.ID)}})
	}
}

// replaceNetwork removes a network with its services. A new one may then get its VNI and its subnet.
func (d *driver) replaceNetwork() {
	all := filter(d.overlays(), func(n model.Network) bool { return n.Spec.Name != "app" })
	if len(all) == 0 {
		return
	}
	old := d.pickNetwork(all)
	for v := range d.truth().ServicesByNetwork(old.ID) {
		_, _ = d.api.RemoveService(d.ctx, ref(v.ID))
	}
	d.run(8 * time.Second)
	_, _ = d.api.RemoveNetwork(d.ctx, ref(old.ID))
	d.run(d.duration("after", time.Second, 40*time.Second))
	d.createNetwork(model.NetworkSpec{Name: d.newName("net")})
	d.createStateless()
}
