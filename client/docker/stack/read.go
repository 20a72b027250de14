package stack

import (
	"cmp"
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Label returns the label of a stack's objects, as KEY=VALUE.
func Label(name string) string { return compose.LabelStack + "=" + name }

// read returns the selected objects of the cluster, and the networks of the node.
func read(ctx context.Context, c ops.Client, services, networks, secrets *pb.Selector) (o objects, err error) {
	var configs []model.Secret
	err = parallel.Do(
		func() (err error) {
			o.services, err = c.Services(ctx, services)
			return err
		},
		func() error {
			set, err := c.Networks(ctx, networks)
			o.networks = set.All
			return cmp.Or(err, set.ClusterErr)
		},
		func() (err error) {
			o.secrets, err = c.Secrets(ctx, model.KindSecret, secrets)
			return err
		},
		func() (err error) {
			configs, err = c.Secrets(ctx, model.KindConfig, secrets)
			return err
		})
	o.secrets = append(o.secrets, configs...)
	return o, err
}

// readCluster reads the stack's objects, and those of others that can matter to its files.
func (p *Plan) readCluster(ctx context.Context) (err error) {
	networks, secrets := p.relatedNetworks(), &pb.Selector{}
	for _, s := range p.stack.Secrets {
		secrets.Names = append(secrets.Names, s.Name)
	}
	for _, s := range p.stack.Services {
		for _, m := range s.Binds {
			if _, ref, sendable := m.AsContent(s.Spec); sendable { // planBinds may add it to the stack
				secrets.Names = append(secrets.Names, ref.Name)
			}
		}
	}
	if p.options.Prune {
		networks.Labels = []string{Label(p.stack.Name)}
		secrets.Labels = networks.Labels
	}
	p.cluster, err = read(ctx, p.client, p.relatedServices(), networks, secrets)
	if err != nil {
		return err
	}
	return p.readFormerNetworks(ctx)
}

// relatedServices selects the stack's services, and those that have a name, a port, data or a build that it may need.
func (p *Plan) relatedServices() *pb.Selector {
	anyOf := ops.Labelled(Label(p.stack.Name))
	for _, s := range p.stack.Services {
		anyOf.Names = append(anyOf.Names, s.Spec.Name)
		for _, port := range s.Spec.Ports {
			anyOf.Ports = append(anyOf.Ports, uint32(port.Published))
		}
		for _, m := range s.Spec.Task.Mounts {
			anyOf.MountSources = append(anyOf.MountSources, m.Source)
		}
		for _, m := range s.Binds {
			anyOf.MountSources = append(anyOf.MountSources, m.Source)
		}
	}
	anyOf.Ports = slices.DeleteFunc(anyOf.Ports, func(port uint32) bool { return port == 0 })
	anyOf.MountSources = slices.DeleteFunc(anyOf.MountSources, func(source string) bool { return source == "" })
	if slices.ContainsFunc(p.stack.Services, func(s compose.Service) bool { return s.SkipsBuild }) {
		anyOf.Labels = append(anyOf.Labels, ownlabels.Built)
	}
	return anyOf
}

// relatedNetworks selects the networks that have a name or addresses of the files, and the ingress network.
func (p *Plan) relatedNetworks() *pb.Selector {
	anyOf := &pb.Selector{Ingress: true}
	for _, n := range p.stack.Networks {
		anyOf.Names = append(anyOf.Names, n.Spec.Name)
		for _, c := range n.Spec.IPAM {
			if c.Subnet.IsValid() {
				anyOf.Subnets = append(anyOf.Subnets, c.Subnet.String())
			}
		}
	}
	return anyOf
}

// readFormerNetworks adds the networks that the stack's services are on, although the files do not name them.
func (p *Plan) readFormerNetworks(ctx context.Context) error {
	known := map[model.NetworkID]bool{}
	for _, n := range p.cluster.networks {
		known[n.ID] = true
	}
	var former []model.NetworkAttachment
	for _, s := range only(p.cluster.services, func(s ops.Service) bool { return Of(s.Spec.Labels) == p.stack.Name }) {
		former = append(former, only(s.Spec.Networks, func(a model.NetworkAttachment) bool { return !known[a.Network] })...)
	}
	if len(former) == 0 {
		return nil
	}
	set, err := p.client.Networks(ctx, ops.Attached(former))
	p.cluster.networks = append(p.cluster.networks, only(set.All, func(n ops.Network) bool { return !known[n.ID] })...)
	return cmp.Or(err, set.ClusterErr)
}

// readSidecars adds the sidecars of the services that a deploy prunes. They may belong to no stack.
func (p *Plan) readSidecars(ctx context.Context) error {
	if len(p.surplus.services) == 0 {
		return nil
	}
	anyOf, known := &pb.Selector{}, map[model.ServiceID]bool{}
	for _, s := range p.surplus.services {
		anyOf.SidecarsOf = append(anyOf.SidecarsOf, s.Spec.Name)
	}
	for _, s := range p.cluster.services {
		known[s.ID] = true
	}
	sidecars, err := p.client.Services(ctx, anyOf)
	p.cluster.services = append(p.cluster.services, only(sidecars, func(s ops.Service) bool { return !known[s.ID] })...)
	return err
}
