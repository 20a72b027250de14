package lab

import "github.com/swarmnet/swarmnet/internal/linux/nl"

// staticARPAbove is the size of a lab above which its nodes need no ARP to find each other. One kernel handles each
// broadcast once for every node. If 190 nodes keep asking for ten dead ones, that alone takes more than a core.
const staticARPAbove = 100

func (c Config) hasStaticARP() bool {
	oneLAN := len(c.Homes) == 0 && !c.Cloud && len(c.NAT) == 0
	return oneLAN && c.Managers+c.Workers > staticARPAbove
}

// spareARP gives the nodes of a large lab permanent neighbour entries for each other.
func (l *Lab) spareARP(c Config, names []string) error {
	if !c.hasStaticARP() {
		return nil
	}
	for _, name := range names {
		if _, err := l.init(name, request{Op: "neighbours", Args: names}); err != nil {
			return err
		}
	}
	return nil
}

// addNeighbours adds the entries for these nodes.
func (n *nodeInit) addNeighbours(names []string) error {
	links, err := openLinks()
	if err != nil {
		return err
	}
	defer links.close()
	return links.on(underlayDevice, func(link nl.Link) error {
		var entries []nl.Neigh
		for _, name := range names {
			if name != n.Name {
				entries = append(entries, nl.Neigh{Index: link.Index, MAC: underlayMAC(name), Addr: n.Addr(name)})
			}
		}
		return links.c.SetNeighs(entries)
	})
}

// spareFloods keeps the switch of such a lab from sending the packets for a dead node to all others. The cluster must
// have formed, so that the switch knows all nodes.
func (l *Lab) spareFloods(c Config, names []string) error {
	if !c.hasStaticARP() {
		return nil
	}
	for _, name := range names {
		if err := l.supervisor("no-flood", name); err != nil {
			return err
		}
	}
	return nil
}

// stopFlooding makes a port of a bridge get no frames for unknown addresses.
func (l *links) stopFlooding(name string) error {
	return l.on(name, func(link nl.Link) error { return l.c.SetPort(link.Index, nl.Port{Learning: true}) })
}
