package state

import (
	"iter"
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
)

// Holding describes the holder of an address.
type Holding struct {
	// Why is "endpoint", "sandbox" (an endpoint of a standalone sandbox), "vip", "node", "slot" or "rest" (freed, and
	// subject to the reuse delay). For addresses that a subnet reserves, it is "gateway", "subnet", "broadcast" or "aux
	// NAME".
	Why string
	// ID and Name belong to the task (endpoint, sandbox), the service (vip), the node or the slot.
	ID, Name string
	// Node is the name of a sandbox's node.
	Node string
	// Until is the end of the reuse delay, if Why is "rest".
	Until time.Time
}

func (h Holding) String() string {
	switch h.Why {
	case "endpoint":
		return "task " + h.Name
	case "sandbox":
		return "container " + h.Name + " on node " + h.Node
	case "vip":
		return "service " + h.Name + " (vip)"
	case "slot":
		return "slot " + h.Name
	case "node":
		return "node " + h.Name + " (ingress)"
	}
	return h.Why
}

// describeHolder turns a value of the byHolder index into a Holding.
func (s *State) describeHolder(holder string) Holding {
	if holder == "" {
		return Holding{}
	}
	id := holder[1:]
	switch holder[:1] {
	case holderEndpoint:
		h := Holding{Why: "endpoint", ID: id, Name: model.ShortID(id)}
		if e, ok := s.endpoints.get(id); ok {
			h.ID = string(e.v.Task)
			if t, ok := s.tasks.get(h.ID); ok {
				h.Name = t.v.Name()
				if t.v.Standalone() {
					n, _ := s.Node(t.v.Node)
					h.Why, h.Node = "sandbox", n.Name()
				}
			}
		}
		return h
	case holderSlot:
		sl, _ := value(&s.slots, id)
		return Holding{Why: "slot", ID: id, Name: s.slotName(sl)}
	case holderVIP:
		h := Holding{Why: "vip", ID: id, Name: model.ShortID(id)}
		if v, ok := s.services.get(id); ok {
			h.Name = v.v.Spec.Name
		}
		return h
	}
	h := Holding{Why: "node", ID: id, Name: model.ShortID(id)}
	if n, ok := s.nodes.get(id); ok {
		h.Name = n.v.Name()
	}
	return h
}

// AddressHolder returns the holder of an address, or false if the address is free.
func (s *State) AddressHolder(network model.NetworkID, a netip.Addr) (Holding, bool) {
	key := join(network, addrKey(a.Unmap()))
	if h, ok := s.index[byHolder].get(key); ok {
		return s.describeHolder(h), true
	}
	if sub, ok := s.subnetOf(string(network), a.Unmap()); ok {
		if why := ipam.Reserved(sub, a.Unmap()); why != "" {
			return Holding{Why: why}, true
		}
	}
	if f, ok := s.freed.get(key); ok {
		return Holding{Why: "rest", Until: time.Unix(0, f.reusableAt).UTC()}, true
	}
	return Holding{}, false
}

// Addresses iterates over the held addresses of a network and their holders in ascending order, IPv4 first.
func (s *State) Addresses(network model.NetworkID) iter.Seq2[netip.Addr, Holding] {
	return func(yield func(netip.Addr, Holding) bool) {
		var ipv6 []netip.Addr // in the index, IPv4 addresses sort within ::ffff:0:0/96, after some IPv6 addresses
		p := string(network) + sep
		for k, h := range s.index[byHolder].prefix(p) {
			if a := keyAddr(k[len(p):]); a.Is6() {
				ipv6 = append(ipv6, a)
			} else if !yield(a, s.describeHolder(h)) {
				return
			}
		}
		for _, a := range ipv6 {
			h, _ := s.index[byHolder].get(join(network, addrKey(a)))
			if !yield(a, s.describeHolder(h)) {
				return
			}
		}
	}
}
