package floating

// Faults are a host's obstacles to serving an address. A higher bit is worse than all lower ones.
type Faults uint32

const (
	NoRoute6  Faults = 1 << iota // no default route for IPv6
	NoRoute4                     // none for IPv4
	NoPath                       // the data path does not reach most other nodes
	Unapplied                    // the kernel has refused the published ports
)

// Fitness tells how well a node can serve an address. It is only ever compared, so a fault of all nodes moves nothing.
type Fitness struct {
	Known bool // not while the daemon starts, or if it is of an older version
	// Ports counts the address's ports in host mode that have a ready task on the node, less the ports of the mesh
	// whose tasks the node does not reach.
	Ports  int
	Faults Faults
	// Leaving is set if a task waits for the address to move before it stops. Its ports do not count.
	Leaving bool
}

// exceeds reports whether a node is known to be fitter than another.
func (f Fitness) exceeds(o Fitness) bool {
	return f.Known && o.Known && (f.Ports > o.Ports || f.Ports == o.Ports && f.Faults < o.Faults)
}

// handicap returns why the node is less fit than the last holder, or "".
func (in *Input) handicap() string {
	var last Row
	for _, r := range in.Rows {
		if r.State.Holds() && r.Term > last.Term {
			last = r
		}
	}
	switch own := in.Fitness.Faults &^ last.Fitness.Faults; {
	case !last.Fitness.exceeds(in.Fitness):
		return ""
	case own&Unapplied != 0:
		return unapplied
	case own&NoPath != 0:
		return "its data path does not reach most nodes"
	case in.Fitness.Ports < last.Fitness.Ports:
		return "it has no ready task for a port that the holder serves"
	}
	return "it has no default route"
}

const unapplied = "its published ports are not applied"
