package pathloop

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

func TestALargeClusterProbesSilentNodesSeldom(t *testing.T) {
	for size, want := range map[int]int{3: 60, 200: 2} {
		var silent silentNodes
		probes := map[model.NodeID]int{}
		absent, answering := []model.NodeID{"dead", "alive"}, map[model.NodeID]bool{"alive": true}
		for second := range int64(60) {
			for id, due := range silent.due(absent, answering, size, time.Unix(second, 0)) {
				if due {
					probes[id]++
				}
			}
		}
		if probes["dead"] != want || probes["alive"] != 60 {
			t.Errorf("%d nodes: %v in a minute, want %d of the dead one", size, probes, want)
		}
	}
}
