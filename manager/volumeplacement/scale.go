package volumeplacement

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// ScaleWarnings warns if an update gives a second replica to a service that is kept on one node, so that both write to
// one volume. Writers.Notes takes such replicas as intended, unless the volume allows only one writer. before is the
// state without the update.
func ScaleWarnings(before *state.State, s *model.Service) (out []string) {
	old := before.Shared().Service(s.ID)
	_, hadSecond := before.Slot(s.ID, 2)
	// Slots outlast scaling down. So a service at zero replicas was single if it has no second slot.
	wasSingle := old.Spec.Replicas == 1 || (old.Spec.Replicas == 0 && !hadSecond)
	if !wasSingle || s.Spec.Replicas < 2 || s.Spec.Mode != model.Replicated {
		return nil
	}
	all := Writers{state: before}
	// The old spec must have the constraint, too. A user who adds it together with the replicas wants them to share the
	// volume, as the manual advises.
	staysOnOneNode := all.isKeptOnOneNode(old) && all.isKeptOnOneNode(s)
	onlyOneRuns := s.Spec.Task.Placement.MaxPerNode == 1
	if !staysOnOneNode || onlyOneRuns {
		return nil
	}
	for _, w := range serviceWrites(s) {
		// A volume on a server is meant to be shared. A placeholder in the name may give each slot its own volume.
		shared := !w.Remote && slotWritesTo(s, 1, w) && slotWritesTo(s, 2, w)
		hasNote := allowsOnlyOneWriter(w) // Writers.Notes warns of such a volume
		line := fmt.Sprintf("the replicas of %s now share %s, and all write to it: unless the program allows that, "+
			"scale it back to 1", s.Spec.Name, w)
		if shared && !hasNote && !slices.Contains(out, line) && len(out) < maxWriterNotes {
			out = append(out, line)
		}
	}
	return out
}
