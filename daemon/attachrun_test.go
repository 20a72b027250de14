package daemon

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet"
)

func TestOperatorsAttachOnlyToARunThatWaits(t *testing.T) {
	for name, change := range map[string]func(*swarmnet.Sandbox){
		"waiting":  func(*swarmnet.Sandbox) {},
		"no run":   func(sb *swarmnet.Sandbox) { sb.Spec.Task.RunOf = nil },
		"detached": func(sb *swarmnet.Sandbox) { sb.Spec.Task.RunOf.Attached = false },
		"started":  func(sb *swarmnet.Sandbox) { sb.Started = time.Now() },
		"stopped":  func(sb *swarmnet.Sandbox) { sb.Wanted = false },
	} {
		sb := swarmnet.Sandbox{Wanted: true}
		sb.Spec.Task.RunOf = &swarmnet.RunOf{Attached: true}
		change(&sb)
		if got := awaitsClient(sb); got != (name == "waiting") {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
