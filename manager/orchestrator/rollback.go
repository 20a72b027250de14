package orchestrator

import (
	"reflect"

	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Rollback returns the command that rolls a service back without opening anything, and the protections that it keeps for
// that. It refuses a rollback that would do nothing else.
func Rollback(v *state.State, s model.Service) (state.RollbackService, []protections.Opening, *protections.Refusal) {
	cmd := state.RollbackService{ID: s.ID}
	if s.Previous == nil {
		return cmd, nil, nil // the state refuses it
	}
	spec, kept, refusal := protections.KeepInRollback(v.RollbackSpec(s), s.Spec)
	if len(kept) == 0 {
		return cmd, nil, refusal
	}
	rest := spec
	rest.DockerForm = s.Spec.DockerForm
	switch {
	case reflect.DeepEqual(rest, s.Spec):
		return cmd, nil, &protections.Refusal{Opening: kept[0], Why: "a rollback would change nothing else"}
	case v.Level() < model.DataLevel:
		return cmd, nil, &protections.Refusal{Opening: kept[0], Why: "a rollback can only keep it from feature level 12 on"}
	}
	cmd.Spec, cmd.Version = &spec, s.Meta.Updated
	return cmd, kept, nil
}
