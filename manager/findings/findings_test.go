package findings

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

var epoch = time.Unix(1000, 0)

func nodeID(i int) model.NodeID { return model.NodeID(model.DeriveID(fmt.Sprint("n", i))) }

func (in *Input) apply(t rapid.TB, c state.Command) {
	next, r, _ := state.Apply(in.View, c, state.Meta{At: epoch})
	if r.Err != nil {
		t.Fatalf("%T: %v", c, r.Err)
	}
	in.View = next
}

func starts(i int) state.Command {
	return state.OpenSession{Node: nodeID(i), Manager: nodeID(0), NewEpoch: true,
		Description: model.NodeDescription{Hostname: fmt.Sprint("n", i), FeatureLevel: version.FeatureLevel}}
}

// probed returns ready nodes, of which n0 has probed all, and each other one n0 and the next three.
func probed(t rapid.TB, nodes int, lost func(from, to int) bool) Input {
	in := Input{View: state.New(), Now: epoch, Self: nodeID(0)}
	in.apply(t, state.CreateCluster{Cluster: model.Cluster{
		ID: model.ClusterID(model.DeriveID("c")), Spec: model.DefaultClusterSpec(),
	}})
	in.apply(t, state.RaiseLevel{Level: version.FeatureLevel})
	in.Round.Checkups = map[model.NodeID]*pb.Checkup{}
	for from := range nodes {
		in.apply(t, state.CreateNode{Node: model.Node{ID: nodeID(from)}})
		in.apply(t, starts(from))
		c := &pb.Checkup{Macs: []string{fmt.Sprint("mac", from), fmt.Sprint("second", from)}}
		for step := 1; step < nodes; step++ {
			if to := (from + step) % nodes; from == 0 || to == 0 || step <= 3 {
				port := &pb.CheckedPort{Number: 4789, Protocol: "udp", Purpose: doctor.ForVXLAN}
				if lost(from, to) {
					port.Error = "no answer"
				}
				c.Paths = append(c.Paths, &pb.CheckedPath{Node: string(nodeID(to)), Ports: []*pb.CheckedPort{port}})
			}
		}
		in.Round.Checkups[nodeID(from)] = c
	}
	in.Round.View = in.View
	return in
}

func faulty(in Input) (names []string) {
	for _, f := range in.All() {
		if f.Verdict == doctor.Wrong {
			names = append(names, f.Name)
		}
	}
	return names
}

// Some nodes lose all their packets, and any may have a rule that could be the cause. Exactly the former are blamed.
func TestBlameFallsOnTheCause(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nodes := rapid.IntRange(3, 60).Draw(t, "nodes")
		anyNode := rapid.IntRange(0, nodes-1)
		broken := rapid.SliceOfNDistinct(anyNode, 0, min(nodes-2, 5), rapid.ID).Draw(t, "broken")
		in := probed(t, nodes, func(a, b int) bool { return slices.Contains(broken, a) || slices.Contains(broken, b) })
		for _, i := range rapid.SliceOf(anyNode).Draw(t, "with rules") {
			port := &pb.CheckedPort{Protocol: "udp", Purpose: doctor.ForVXLAN}
			in.Round.Checkups[nodeID(i)].Rules = []*pb.PortRule{{Port: port, Cause: "a rule"}}
		}
		var want []string
		for _, i := range slices.Sorted(slices.Values(broken)) {
			want = append(want, fmt.Sprint("n", i))
		}
		if got := faulty(in); !slices.Equal(got, want) {
			t.Fatalf("%v are blamed, want %v", got, want)
		}
	})
}

// No probe fails, and the broken node has not reported yet. The others have.
func TestReportsOfALostPathBlameItsOtherEnd(t *testing.T) {
	const broken = 1
	reporters := []int{0, 2, 3}
	in := probed(t, 4, func(int, int) bool { return false })
	for _, i := range reporters {
		n, _ := in.View.Node(nodeID(i))
		lost := model.PartFailure{Part: model.PartSomePaths, Why: "packets to or from n1 are lost"}
		in.apply(t, state.ReportPorts{Node: n.ID, Epoch: n.Epoch, Failures: []model.PartFailure{lost}})
	}
	if got := faulty(in); !slices.Equal(got, []string{"n0", "n2", "n3"}) {
		t.Errorf("with the checkups of an older version, %v are blamed", got)
	}
	for _, i := range reporters {
		in.path(nodeID(i), nodeID(broken)).Unreached = true
	}
	if got := faulty(in); !slices.Equal(got, []string{"n1"}) {
		t.Errorf("%v are blamed", got)
	}
}

func TestAPortThatIsClosedEverywhereIsOneFault(t *testing.T) {
	got := probed(t, 40, func(int, int) bool { return true }).All()
	if len(got) != 1 || got[0].Kind != Cluster || !strings.Contains(got[0].Found, "4789/udp") {
		t.Errorf("%+v", got)
	}
}

func TestOldProbesOfARestartedNodeDoNotCount(t *testing.T) {
	in := probed(t, 3, func(a, b int) bool { return a == 2 || b == 2 })
	in.apply(t, starts(2))
	if faulty(in) != nil {
		t.Errorf("%+v", in.All())
	}
}

func TestOnlyAnotherHostTakesAnAddress(t *testing.T) {
	for macs, taken := range map[string]bool{
		"mac1 foreign": true, "mac1": false, "mac1 second1": false, "router": false, "router router2": false,
	} {
		in := probed(t, 2, func(int, int) bool { return false })
		in.Round.Checkups[in.Self].Paths[0].Macs = strings.Fields(macs)
		if (faulty(in) != nil) != taken {
			t.Errorf("%s answer: %+v", macs, in.All())
		}
	}
}

func TestCrashLoopEndsWhenATaskOutlivesIt(t *testing.T) {
	const s, m = time.Second, time.Minute
	for _, c := range []struct {
		failures    int
		lived, runs time.Duration
		otherSpec   bool
		loop        bool
	}{
		{1, s, s, false, false}, {2, s, 4 * s, false, true}, {2, s, 6 * s, false, false}, {2, s, s, true, false},
		{2, m, 90 * s, false, true}, {2, m, 3 * m, false, false}, {2, 9 * m, 11 * m, false, false},
		{5, time.Hour, s, false, false},
	} {
		failed := &model.Task{Status: model.TaskStatus{State: model.TaskFailed}}
		failed.Meta.CreatedAt, failed.Meta.UpdatedAt = epoch.Add(-c.lived), epoch
		current := &model.Task{Status: model.TaskStatus{State: model.TaskRunning}}
		current.Meta.CreatedAt, current.Spec.TTY = epoch, c.otherSpec
		in, earlier := Input{Now: epoch.Add(c.runs)}, slices.Repeat([]*model.Task{failed}, c.failures)
		if got := in.lastFailure(model.Service{}, current, earlier); (got != nil) != c.loop {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// A shell reads each argument of a cure as it was.
func TestCommandsKeepText(t *testing.T) {
	args := []string{"a b", "it's", "$(echo x)", "*", "", "a;b", "~", `"\`, "node.role!=x"}
	line := strings.Trim(command(append([]string{"printf", "%s|"}, args...)...), "`")
	got, err := exec.Command("sh", "-c", line).Output()
	if want := strings.Join(args, "|") + "|"; err != nil || string(got) != want {
		t.Errorf("%s prints %q, %v", line, got, err)
	}
}
