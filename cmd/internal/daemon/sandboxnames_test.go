package daemon

import (
	"testing"

	"github.com/swarmnet/swarmnet/agent/local"
)

// The same id stands for two ids that lead to the same name.
func TestGeneratedNameIsReservedUntilReleased(t *testing.T) {
	var names generatedNames
	empty := func() local.State { return local.State{} }
	first := names.reserve("a", empty)
	if second := names.reserve("a", empty); second == first {
		t.Errorf("two requests got the name %s", first)
	}
	names.release(first)
	if again := names.reserve("a", empty); again != first {
		t.Errorf("got %s, although %s is free again", again, first)
	}
}
