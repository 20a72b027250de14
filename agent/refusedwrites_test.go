package agent

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// A tool that probes its rights once must not keep a note for ever, and ended tasks must not fill the memory.
func TestRefusedWritesAreForgotten(t *testing.T) {
	var r refusedWrites
	now := time.Now()
	r.add("old", "POST /auth", now, nil)
	r.add("new", "POST /auth", now, map[model.TaskID]model.Task{"new": {ID: "new"}})
	if len(r.last) != 1 || r.symptoms("new", now.Add(7*24*time.Hour)) == nil {
		t.Errorf("the refusals are %v, want that of the assigned task for a week", r.last)
	}
	if found := r.symptoms("new", now.Add(refusedWriteAge+time.Second)); found != nil {
		t.Errorf("an old refusal is reported: %v", found)
	}
}
