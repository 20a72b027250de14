package swarmnet

import "slices"

// These are the parts of a PartFailure that report a fault of the host. See PartFailure.IsCondition.
const (
	// PartDisk reports little space or few inodes for the node's state, its images or its run directory.
	PartDisk = "disk"
	// PartRuntime reports that containerd or runc does not work.
	PartRuntime = "runtime"
	// PartStarts reports that the start of a task has hung.
	PartStarts = "starts"
)

// OfHost reports whether the failure is a fault of the host, and not of the node's network.
func (f PartFailure) OfHost() bool {
	return f.Part == PartDisk || f.Part == PartRuntime || f.Part == PartStarts
}

// IsCondition reports whether the failure makes its node the last choice for new tasks.
func (f PartFailure) IsCondition() bool {
	return f.OfHost() || f.Part == PartDataPath || f.Part == PartTunnelPath
}

// Conditions returns the reasons why a ready node is the last choice for new tasks.
func (n Node) Conditions() []PartFailure {
	if n.Status.State != NodeReady {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(n.Failures), func(f PartFailure) bool { return !f.IsCondition() })
}
