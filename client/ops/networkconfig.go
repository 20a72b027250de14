package ops

import (
	"cmp"
	"context"
	"maps"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// withConfig returns a spec with the settings of the config-only network that it names. Its own settings win.
func withConfig(set NetworkSet, s model.NetworkSpec) (model.NetworkSpec, error) {
	if s.ConfigOnly || s.ConfigFrom == "" {
		return s, nil
	}
	config, _ := set.Find(s.ConfigFrom)
	if !config.Spec.ConfigOnly {
		return s, status.Errorf(codes.NotFound, "there is no config-only network %s here: "+
			"create it with --config-only on a manager, and run this command there", s.ConfigFrom)
	}
	options := map[string]string{}
	maps.Copy(options, config.Spec.Options)
	if s.LAN { // other nodes have other interfaces
		delete(options, driver.Parent)
	}
	maps.Copy(options, s.Options)
	s.Options = options
	s.ConfigFrom = config.Spec.Name
	if len(s.IPAM) == 0 {
		s.IPAM = config.Spec.IPAM
		s.IPv6 = s.IPv6 || config.Spec.IPv6
	}
	return s, nil
}

// ConfigWarnings says how a new network differs from Docker's. In Swarm, each node assigns addresses by itself.
func ConfigWarnings(s model.NetworkSpec) []string {
	if name := s.Options[driver.BridgeName]; name != "" {
		return []string{"network " + s.Name + " has no interface " + name + " on the host: " +
			"if a firewall rule names that, match the network's subnet instead"}
	}
	if !s.LAN || s.ConfigFrom == "" || len(s.IPAM) > 0 {
		return nil
	}
	return []string{"the managers assign the addresses of " + s.Name + " for all nodes, from the ip-range that " +
		s.ConfigFrom + " has on this one"}
}

// RuleWarnings names the host's rules that a bridge network bypasses. It returns none if the daemon cannot tell.
func (c Client) RuleWarnings(ctx context.Context, id string, s model.NetworkSpec) (warnings []string) {
	if cmp.Or(s.Driver, model.DriverBridge) != model.DriverBridge || s.ConfigOnly {
		return nil
	}
	local, err := c.Local(ctx)
	if err != nil {
		return nil
	}
	checked, _ := local.CheckNetwork(ctx, &pb.ObjectRef{Ref: id})
	for _, f := range checked.GetFindings() {
		warnings = append(warnings, f.GetFound()+"; "+f.GetCure())
	}
	return warnings
}

// checkConfigUnused refuses the removal of a config-only network that another network names.
func (c Client) checkConfigUnused(ctx context.Context, config Network) error {
	if !config.Spec.ConfigOnly {
		return nil
	}
	set, err := c.Networks(ctx, nil)
	for _, n := range set.All {
		if n.Spec.ConfigFrom == config.Spec.Name {
			return status.Errorf(codes.FailedPrecondition, "network %s is in use by network %s: remove that first",
				config.Spec.Name, n.Spec.Name)
		}
	}
	return err
}
