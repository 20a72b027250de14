package local

import "github.com/swarmnet/swarmnet/model"

// nullDriver is the driver that Docker shows for a config-only network.
const nullDriver = "null"

// createConfig creates a network that only holds settings. Its options are checked when a network takes them, because
// only then is the driver known.
func (s State) createConfig(id model.NetworkID, spec model.NetworkSpec, env Env) (State, Network, error) {
	ofDriver := spec.Internal || spec.Attachable || spec.Ingress || spec.Encrypted || spec.Multicast || spec.LAN
	if ofDriver || spec.ConfigFrom != "" {
		return s, Network{}, refuse(Invalid, "a config-only network holds only subnets, options and labels: "+
			"give the other settings to the network that uses it")
	}
	like := spec
	like.ConfigOnly = false
	if err := like.ValidateLocal(); err != nil {
		return s, Network{}, invalid(err)
	}
	if err := s.freeName(spec.Name, env); err != nil {
		return s, Network{}, err
	}
	spec.Driver = nullDriver
	meta := model.Meta{CreatedAt: env.Now, UpdatedAt: env.Now}
	n := Network{Network: model.Network{ID: id, Spec: spec, Meta: meta}}
	return s.withNetwork(n), n, nil
}
