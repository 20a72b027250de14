package local

import (
	"github.com/swarmnet/swarmnet/internal/spec/petname"
	"github.com/swarmnet/swarmnet/model"
)

// ChooseName returns an unused name for a sandbox. It only depends on the id and the state.
func (s State) ChooseName(id model.TaskID) string {
	taken := map[string]bool{}
	for _, sb := range s.Sandboxes {
		taken[sb.Spec.Name] = true
	}
	return petname.Free(string(id), taken)
}
