package daemon

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

func TestOperatorsAttachOnlyToARunThatWaits(t *testing.T) {
	for name, change := range map[string]func(*model.Sandbox){
		"waiting":  func(*model.Sandbox) {},
		"no run":   func(sb *model.Sandbox) { sb.Spec.Task.RunOf = nil },
		"detached": func(sb *model.Sandbox) { sb.Spec.Task.RunOf.Attached = false },
		"started":  func(sb *model.Sandbox) { sb.Started = time.Now() },
		"stopped":  func(sb *model.Sandbox) { sb.Wanted = false },
	} {
		sb := model.Sandbox{Wanted: true}
		sb.Spec.Task.RunOf = &model.RunOf{Attached: true}
		change(&sb)
		if got := awaitsClient(sb); got != (name == "waiting") {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
