package ops

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
)

// container has the fields that docker network inspect shows of a container.
type container struct{ Name, EndpointID, MacAddress, IPv4Address, IPv6Address string }

// containers returns the sandboxes and tasks with an endpoint on a network, by id.
func containers(boxes []Sandbox, network model.NetworkID) map[string]container {
	out := map[string]container{}
	for _, s := range boxes {
		for _, e := range s.Endpoints {
			if e.Network != network {
				continue
			}
			c := container{Name: s.Spec.Name, EndpointID: string(e.ID), MacAddress: e.MAC.String()}
			for _, p := range e.Addrs {
				c.add(p)
			}
			out[string(s.ID)] = c
		}
	}
	return out
}

func (c *container) add(p netip.Prefix) {
	if p.Addr().Is4() {
		c.IPv4Address = p.String()
		return
	}
	c.IPv6Address = p.String()
}
