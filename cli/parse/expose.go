package parse

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// publishExposed checks --expose. With --publish-all, it adds the exposed ports that --publish does not name.
func (in Sandbox) publishExposed(out *swarmnet.SandboxSpec) error {
	for _, s := range in.Expose {
		ports, err := HostPorts([]string{s})
		if err != nil || strings.ContainsAny(s, ":=") {
			return fmt.Errorf("--expose %q: PORT[-PORT][/tcp|udp] is wanted", s)
		}
		for _, p := range ports {
			same := func(q swarmnet.PortSpec) bool { return q.Target == p.Target && q.Protocol == p.Protocol }
			if in.PublishAll && !slices.ContainsFunc(out.Ports, same) {
				out.Ports = append(out.Ports, p)
			}
		}
	}
	return nil
}
