package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// editNetworks removes a service from the networks in rm, and resolves those that follow the had networks that it was
// on. Any reference to a network is accepted.
func (a *app) editNetworks(ctx context.Context, s *model.ServiceSpec, had int, rm []string) error {
	on := slices.Clone(s.Networks[:had])
	for _, ref := range rm {
		if ref != "" && ref == s.Task.NetworkMode {
			s.Task.NetworkMode = ""
			continue
		}
		n, err := a.ops().ServiceNetwork(ctx, ref)
		if err != nil {
			return err
		}
		left := slices.DeleteFunc(slices.Clone(on), func(att model.NetworkAttachment) bool { return att.Network == n.ID })
		if len(left) == len(on) {
			return fmt.Errorf("--network-rm %q: the service is not on it", ref)
		}
		on = left
	}
	for _, att := range s.Networks[had:] {
		n, err := a.ops().ServiceNetwork(ctx, string(att.Network))
		if err := cmp.Or(err, n.ForServices()); err != nil {
			return err
		}
		if slices.ContainsFunc(on, func(o model.NetworkAttachment) bool { return o.Network == n.ID }) {
			return fmt.Errorf("--network-add %q: the service is on it already; take it off with --network-rm to change its aliases or addresses", n.Spec.Name)
		}
		att.Network = n.ID
		on = append(on, att)
	}
	s.Networks = on
	return s.TakeNetworkMode()
}
