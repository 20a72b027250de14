package store

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/model"
)

func TestCrashLoopsFlushNoOtherEvent(t *testing.T) {
	s := &Store{changed: make(chan struct{})}
	s.Tell(local.Event{Kind: "network", ID: "app"})
	for i := range 10 * remembered {
		s.Tell(local.Event{Kind: "task", ID: fmt.Sprint(i), Sandbox: &model.Sandbox{ServiceID: "web"}},
			local.Event{Kind: "sandbox", ID: "box"})
	}
	events, _, _ := s.Events(0)
	if len(events) > 3*remembered || events[0].ID != "app" || events[1].ID != "0" {
		t.Errorf("%d events begin with %v", len(events), events[:2])
	}
}
