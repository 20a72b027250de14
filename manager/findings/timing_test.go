package findings

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestTheClockThatDiffersIsBlamed(t *testing.T) {
	for want, ahead := range map[string][]time.Duration{
		"": {0, 0, 0}, "n2": {0, 0, -time.Hour}, "n0": {0, time.Hour, time.Hour}, "n1": {0, time.Hour},
	} {
		in := probed(t, len(ahead), func(int, int) bool { return false })
		in.Round.Offsets = map[model.NodeID]time.Duration{}
		for i, d := range ahead {
			delay := time.Duration(i) * 5 * time.Minute // of the question, and of the answer
			at := epoch.Add(delay + d).UnixMilli()
			if d != 0 {
				delay, at = 0, epoch.Add(d).UnixMilli()
			}
			in.Round.Offsets[nodeID(i)] = Offset(&pb.Checkup{Began: at, Ended: at}, epoch, epoch.Add(2*delay))
		}
		if got := strings.Join(faulty(in), " "); got != want {
			t.Errorf("%v: %q is blamed, want %q", ahead, got, want)
		}
	}
}

func TestOnlyAMinorityNeedsADefaultRoute(t *testing.T) {
	for without, want := range []int{0, 1, 0, 0} {
		in := probed(t, 3, func(int, int) bool { return false })
		for i := range 3 {
			c := in.Round.Checkups[nodeID(i)]
			c.Began, c.NoDefaultRoute = 1, i < without
			c.Paths[0].Macs = []string{fmt.Sprint("mac", (i+1)%3)}
		}
		if got := faulty(in); len(got) != want {
			t.Errorf("%d nodes have none, and %v are blamed", without, got)
		}
	}
}
