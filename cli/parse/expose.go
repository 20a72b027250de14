package parse

import (
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// publishExposed checks --expose. With --publish-all, it adds the exposed ports that --publish does not name.
func (in Sandbox) publishExposed(out *swarmnet.SandboxSpec) error {
	published := map[swarmnet.PortSpec]bool{}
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
func Target(p swarmnet.PortSpec) swarmnet.PortSpec {
	return swarmnet.PortSpec{Target: p.Target, Protocol: p.Protocol}
}
