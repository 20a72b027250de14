package findings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

func TestANodeIsAbsentBecauseItIsTooOld(t *testing.T) {
	for level, isTooOld := range map[uint32]bool{version.MinLevel - 1: true, version.MinLevel: false} {
		in := probed(t, 2, func(int, int) bool { return false })
		description := model.NodeDescription{Hostname: "n1", Version: "v0.1", FeatureLevel: level}
		in.apply(t, state.OpenSession{Node: nodeID(1), Manager: in.Self, Description: description})
		in.apply(t, state.CloseSession{Node: nodeID(1), Manager: in.Self, Epoch: 1})
		in.Now = in.Now.Add(reconnectTime)
		found := fmt.Sprint(in.All())
		if !strings.Contains(found, "n1 is disconnected") || strings.Contains(found, "upgrade it") != isTooOld {
			t.Errorf("at level %d: %s", level, found)
		}
	}
}
