package session

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Fold builds complete sets from a stream of complete sets and deltas. The zero value is ready to use. A returned set
// is never changed afterwards.
type Fold struct {
	set  model.AssignmentSet
	have bool
}

// Complete replaces the whole set.
func (f *Fold) Complete(set model.AssignmentSet) { f.set, f.have = set, true }

// Delta applies a delta. If the delta is not based on the current set, it changes nothing and returns false. The caller
// must then request a complete set.
func (f *Fold) Delta(d wire.Delta) bool {
	if !f.have || d.From != f.set.Revision {
		return false
	}
	f.set = d.Apply(f.set)
	return true
}

// take calls Complete or Delta with the content of a message.
func (f *Fold) take(m *pb.ManagerMessage) (fits bool, err error) {
	if m.GetComplete() == nil {
		d, err := wire.DeltaFromProto(m.GetDelta())
		return err == nil && f.Delta(d), err
	}
	set, err := wire.AssignmentSetFromProto(m.GetComplete())
	if err == nil {
		f.Complete(set)
	}
	return err == nil, err
}

// Set returns the current set. The second result is false if there is none yet.
func (f *Fold) Set() (model.AssignmentSet, bool) { return f.set, f.have }

// Older reports whether a set is from an earlier revision or epoch of the same cluster.
func Older(set, than model.AssignmentSet) bool {
	return Former(set, than) || set.Cluster.ID == than.Cluster.ID && set.Cluster.Epoch == than.Cluster.Epoch && set.Revision < than.Revision
}

// Former reports whether a set is from an earlier epoch of the same cluster. A recovery of the cluster from a copy of
// its state begins a new epoch.
func Former(set, than model.AssignmentSet) bool {
	return set.Cluster.ID == than.Cluster.ID && set.Cluster.Epoch < than.Cluster.Epoch
}
