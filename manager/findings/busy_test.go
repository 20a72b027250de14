package findings

import (
	"fmt"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestABusyNodeBetweenSessionsIsNoFault(t *testing.T) {
	gossipTCP := func(err string) []*pb.CheckedPort {
		return []*pb.CheckedPort{{Protocol: "tcp", Purpose: doctor.ForGossip, Error: err}}
	}
	for name, c := range map[string]struct {
		path     *pb.CheckedPath
		answered bool
		ago      time.Duration
		fault    bool
	}{
		"it has sent its checkup":   {path: &pb.CheckedPath{Ports: gossipTCP("no answer")}, answered: true},
		"there was no time":         {path: &pb.CheckedPath{}},
		"its UDP answer came late":  {path: &pb.CheckedPath{Ports: gossipTCP("")}},
		"it finds no manager":       {path: &pb.CheckedPath{Ports: gossipTCP("")}, ago: reconnectTime, fault: true},
		"its daemon has ended":      {path: &pb.CheckedPath{Ports: gossipTCP(doctor.Refused)}, fault: true},
		"its host answers no probe": {path: &pb.CheckedPath{Silent: true}, fault: true},
	} {
		in := probed(t, 2, func(int, int) bool { return false })
		n, _ := in.View.Node(nodeID(1))
		in.apply(t, state.CloseSession{Node: n.ID, Manager: in.Self, Epoch: n.Epoch})
		in.Now = in.Now.Add(c.ago)
		c.path.Node = string(n.ID)
		in.Round.Checkups[in.Self].Paths = []*pb.CheckedPath{c.path}
		if !c.answered {
			delete(in.Round.Checkups, n.ID)
		}
		if all := in.All(); len(all) != 1 || (all[0].Verdict == doctor.Wrong) != c.fault {
			t.Errorf("%s: %+v", name, all)
		}
	}
}

func TestEqualNotesAboutManyNodesAreFolded(t *testing.T) {
	in := probed(t, 2, func(int, int) bool { return false })
	own := in.Round.Checkups[in.Self]
	for i := range 10 {
		path := doctor.Path{Name: fmt.Sprint("n", i+1), Addr: "[2001:db8::1]:4789", Remark: "there was no time"}
		if i == 3 {
			path.Remark = "it is new"
		}
		for _, f := range doctor.Examine(doctor.Facts{Nodes: []doctor.Path{path}}) {
			if f.Check == "node" {
				own.Findings = append(own.Findings,
					&pb.Finding{Name: path.Name, Check: f.Check, Verdict: string(f.Verdict), Found: f.Found})
			}
		}
	}
	all := in.All()
	const folded = "each of n1, n2, n3, n5, n6 and 4 more: there was no time"
	const single = "n4 ([2001:db8::1]:4789): it is new"
	if len(all) != 2 || all[0].Found != folded || all[1].Found != single || all[0].Verdict != doctor.Note {
		t.Errorf("%+v", all)
	}
}
