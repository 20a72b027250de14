package parse

import (
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// publishExposed checks --expose. With --publish-all, it adds the exposed ports that --publish does not name.
func (in Sandbox) publishExposed(out *model.SandboxSpec) error {
	published := map[model.PortSpec]bool{}
	for _, p := range out.Ports {
		published[Target(p)] = true
	}
	for _, s := range in.Expose {
		ports, err := HostPort(s)
		if err != nil || strings.ContainsAny(s, ":=") {
			return fmt.Errorf("--expose %q: expected PORT[-PORT][/tcp|udp]", s)
		}
		for _, p := range ports {
			if in.PublishAll && !published[Target(p)] {
				published[Target(p)] = true
				out.Ports = append(out.Ports, p)
			}
		}
	}
	return nil
}

// Target returns a port with only its target and protocol, as the key of a map.
func Target(p model.PortSpec) model.PortSpec {
	return model.PortSpec{Target: p.Target, Protocol: p.Protocol}
}
