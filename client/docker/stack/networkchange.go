package stack

import (
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

// networkChange has new settings for an existing network.
type networkChange struct {
	network ops.Network
	want    model.NetworkSpec
	spelled protections.Kind
	fields  []Field
	at      compose.Place
}

// planSettings compares a network's settings with its files. planSubnets compares the subnets.
func (p *Plan) planSettings(n compose.Network, has ops.Network) {
	want, kept := protections.KeepNetwork(n.Spec, has.Spec, n.Spelled)
	for _, o := range kept {
		p.warn(n.Place, "%s", o.Note(protections.ByKey))
	}
	if !n.SaysIPv6 {
		want.IPv6 = has.Spec.IPv6
	}
	if err := has.CheckChange(want); err != nil {
		p.refuse(n.Place, "%v", err)
		return
	}
	want.IPAM = has.Spec.IPAM
	fields := differences(flatten(has.Spec), flatten(want))
	if len(fields) == 0 && !has.Changing {
		return
	}
	// The managers take a missing gateway and the first IPv6 subnets from these.
	want.IPAM = only(n.Spec.IPAM, func(c model.IPAMConfig) bool {
		sub, exists := has.SubnetOf(c.Subnet.Addr())
		return exists && sub.Fits(c) || c.Subnet.Addr().Is6() && !has.Spec.IPv6
	})
	p.changing = append(p.changing, networkChange{has, want, n.Spelled, fields, n.Place})
}

func (n networkChange) change() Change {
	return Change{Action: Update, Kind: kindNetwork, Name: n.want.Name, Fields: n.fields}
}

func (n networkChange) closes() bool { return n.want.Internal && !n.network.Spec.Internal }

// settingSteps returns the changes of settings that come before the services, and those that come after them. A network
// becomes internal last, because its services may get their other way out in the same deploy.
func (p *Plan) settingSteps(ctx context.Context) (before, after []step) {
	for _, n := range p.changing {
		closing := n.change()
		isClosing := func(f Field) bool { return n.closes() && f.Field == "Internal" }
		closing.Fields = only(n.fields, isClosing)
		if len(closing.Fields) > 0 {
			after = append(after, step{closing, "update", n.at, func(c ops.Client) error {
				return c.ChangeNetwork(ctx, n.network, func(s *model.NetworkSpec) error {
					s.Internal = true
					return nil
				})
			}})
		}
		rest := n.change()
		rest.Fields = slices.DeleteFunc(slices.Clone(n.fields), isClosing)
		if len(rest.Fields) > 0 {
			before = append(before, step{rest, "update", n.at, func(c ops.Client) error {
				return c.ChangeNetwork(ctx, n.network, func(s *model.NetworkSpec) error {
					want := n.want
					want.Internal = want.Internal && !n.closes()
					*s, _ = protections.KeepNetwork(want, *s, n.spelled) // an admin may just have closed it
					return nil
				})
			}})
		}
	}
	return before, after
}

// goal returns the settings that the nodes must follow. If the network is still to be closed, it leaves that out.
func (n networkChange) goal(isClosed bool) ops.NetworkGoal {
	return ops.NetworkGoal{Network: n.network, IsMet: func(now model.Network) bool {
		has := now.Spec
		want, _ := protections.KeepNetwork(n.want, has, n.spelled)
		closesLater := n.closes() && !isClosed
		return has.Encrypted == want.Encrypted && has.Attachable == want.Attachable &&
			has.WantedMTU() == want.WantedMTU() && (has.Internal == want.Internal || closesLater)
	}}
}

func (p *Plan) awaitNetworks(ctx context.Context, to Progress, goals []ops.NetworkGoal) error {
	if len(goals) == 0 || to.Detach {
		return nil
	}
	return p.client.AwaitNetworks(ctx, to.Note, goals...)
}

// awaitSettings lets the services start on networks that have their new settings. It leaves out a network that an
// earlier deploy is still closing, because that may wait for the services.
func (p *Plan) awaitSettings(ctx context.Context, to Progress) error {
	open := only(p.changing, func(n networkChange) bool { return !n.network.Closing })
	return p.awaitNetworks(ctx, to, ordered.Map(open, func(n networkChange) ops.NetworkGoal { return n.goal(false) }))
}

// closeNetworks makes networks internal, and waits for all changes of networks to end.
func (p *Plan) closeNetworks(ctx context.Context, to Progress) error {
	_, steps := p.settingSteps(ctx)
	if err := p.takeSteps(steps, to); err != nil {
		return err
	}
	return p.awaitNetworks(ctx, to, ordered.Map(p.changing, func(n networkChange) ops.NetworkGoal { return n.goal(true) }))
}
