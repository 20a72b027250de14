package cli

import (
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet"
)

// The problems of nodes are shown once for each reason, with the names of the nodes.
func TestNodeProblems(t *testing.T) {
	s := swarmnet.Service{SpecVersion: 1, Allocated: 1}
	c := convergence{serviceInfo{s, swarmnet.ServiceStatus{Running: 1, Updated: 1, Desired: 1, Nodes: 4, Answering: 1, Problems: []swarmnet.ServiceProblem{
		{Reason: "its ports are not applied: refused", Failed: true, Node: "a", NodeName: "n1"},
		{Reason: "the node has not applied the service yet", Node: "b", NodeName: "n2"},
		{Reason: "its ports are not applied: refused", Failed: true, Node: "c", NodeName: "n3"},
	}}}}
	if got, want := c.nodeProblems(true), []string{"on n1, n3 its ports are not applied: refused"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if got, want := c.nodeProblems(false), []string{"on n2 the node has not applied the service yet"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if got, want := c.String(), "1 of 1 tasks running, answering on 1 of 4 nodes"; got != want || !c.awaitsNodes() {
		t.Errorf("%q, want %q", got, want)
	}
}

// A rollback is an error only for the update that it undoes.
func TestStopped(t *testing.T) {
	for _, c := range []struct {
		state swarmnet.UpdateState
		since uint64 // version of the spec that the command has made
		want  string
	}{
		{swarmnet.UpdateRunning, 3, ""},
		{swarmnet.UpdatePaused, 3, "the update of web stopped: why"},
		{swarmnet.UpdateRolledBack, 2, "the update of web was rolled back: why"},
		{swarmnet.UpdateRolledBack, 3, ""},
	} {
		s := swarmnet.Service{SpecVersion: 3, Spec: swarmnet.ServiceSpec{Name: "web"}, Update: swarmnet.UpdateStatus{State: c.state, Message: "why"}}
		got := ""
		if err := stopped(s, c.since); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s since %d: %q, want %q", c.state, c.since, got, c.want)
		}
	}
}
