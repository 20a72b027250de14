package volumeplacement

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// Stranded describes the files that a service has written to a bind mount just before a failover, and says what to do.
// Both results are empty if there are none.
func (f Finder) Stranded(s *model.Service) (found, fix string) {
	if !binds.FollowsData(s.Spec) {
		return "", ""
	}
	slots := slices.Collect(f.state.Slots(s.ID))
	for _, m := range filter(binds.Watched(s.Spec.Task), binds.MayHoldData) {
		for _, left := range f.state.Shared().BindsAt(m.Source) {
			seesFiles := func(sl model.Slot) bool { return f.hasFilesOf(left, sl.Node) }
			if left.Stranded && slots != nil && !slices.ContainsFunc(slots, seesFiles) {
				node := f.Name(left.Node)
				found = fmt.Sprintf("%s on %s has files that %s lacks, because it has moved to another node before they "+
					"were reported", m.Source, node, s.Spec.Name)
				return found, fmt.Sprintf("copy what you need to %s, and then empty the folder on %s", f.Name(slots[0].Node), node)
			}
		}
	}
	return "", ""
}
