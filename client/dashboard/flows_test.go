package dashboard

import (
	"maps"
	"testing"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestTheMapShowsFailedConnectionsApart(t *testing.T) {
	for f, want := range map[*pb.Flow]map[string]uint64{
		{Verdict: "accepted", Connections: 9}:                             {"accepted": 9},
		{Verdict: "accepted", Connections: 9, Resets: 9}:                  {"reset": 9},
		{Verdict: "accepted", Connections: 9, Answered: 7, Resets: 2}:     {"accepted": 7, "reset": 2},
		{Verdict: "accepted", Connections: 9, Answered: 9, Unanswered: 4}: {"accepted": 9, "unanswered": 4},
		{Verdict: "refused", Connections: 9, Unanswered: 9}:               {"refused": 9},
	} {
		if got := byOutcome(f); !maps.Equal(got, want) {
			t.Errorf("%v: %v, want %v", f, got, want)
		}
	}
}
