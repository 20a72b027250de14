package findings

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// Offsets between clocks confuse logs and events long before certificates are refused.
	notableOffset, faultyOffset = 2 * time.Second, time.Minute
	// SlowCommit is the time from which the commit of a change is a fault.
	SlowCommit = 2 * time.Second
)

// Offset returns the least offset of a node's clock that explains the times of its checkup, so delays do not count.
func Offset(c *pb.Checkup, asked, answered time.Time) time.Duration {
	return min(max(time.UnixMilli(c.GetEnded()).Sub(answered), 0), time.UnixMilli(c.GetBegan()).Sub(asked))
}

// clocks reports the nodes whose clocks differ from the median.
func (in Input) clocks() (out []Finding) {
	all := slices.Sorted(maps.Values(in.Round.Offsets))
	for id, offset := range in.Round.Offsets {
		offset -= min(max(0, all[(len(all)-1)/2]), all[len(all)/2]) // in a tie, this manager's clock counts
		n, how := in.View.Shared().Node(id), "ahead of"
		if n == nil || offset.Abs() < notableOffset {
			continue
		}
		if offset < 0 {
			how = "behind"
		}
		found := fmt.Sprintf("clock skew: its clock is %v %s the others", offset.Abs().Round(time.Second), how)
		f := NodeObject(*n).note("clock", found, "run an NTP client such as chrony on all nodes")
		if offset.Abs() >= faultyOffset {
			f.Verdict = doctor.Wrong
		}
		out = append(out, f)
	}
	return out
}

// commits reports slow commits. If a manager has a fault of its own, that is the place to start.
func (in Input) commits(known []Finding) []Finding {
	if in.Round.Commit < SlowCommit {
		return nil
	}
	f := in.cluster().wrong("commit", fmt.Sprint("the managers need more than ", SlowCommit, " to commit a change"),
		"check the managers' disk latency (`iostat -x 1`) and CPU load, and the round trip between them (`ping`)")
	for _, k := range known {
		n := in.View.Shared().Node(model.NodeID(k.ID))
		if n != nil && n.Spec.Role == model.RoleManager && k.Verdict == doctor.Wrong {
			f.Verdict, f.Cure = doctor.Note, "fix "+n.Name()+" first"
		}
	}
	return []Finding{f}
}
