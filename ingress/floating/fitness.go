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
	// NoSession is set by the election if the node has no manager. The other fields may then rest on old assignments.
	NoSession bool
}

// exceeds reports whether a node is known to be fitter than another.
func (f Fitness) exceeds(o Fitness) bool {
	switch {
	case !f.Known || !o.Known:
		return false
	case f.Ports != o.Ports:
		return f.Ports > o.Ports
	case f.Faults != o.Faults:
		return f.Faults < o.Faults
	}
	return !f.NoSession && o.NoSession
}

// handicap returns why the node is less fit than the last holder, or "".
func (in *Input) handicap() string {
	var last Row
	for _, r := range in.Rows {
		if r.State.Holds() && r.Term > last.Term {
			last = r
		}
	}
	if last.State != Offering { // a holder that has failed may have been the manager of all candidates
		last.Fitness.NoSession = true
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
	case own != 0:
		return "it has no default route"
	}
	return "it has no session with a manager"
}

const unapplied = "its published ports are not applied"
