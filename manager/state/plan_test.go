package state

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// planned returns the entry for commands that must work on a draft of s.
func planned(t *testing.T, s *State, cmds ...Command) Batch {
	t.Helper()
	d := NewDraft(s, epoch)
	for _, c := range cmds {
		if r := d.Do(c); !r.Changed {
			t.Fatalf("%T does not change the draft: %v", c, r.Err)
		}
	}
	return Batch{At: epoch, Commands: cmds, Plan: &PlanBasis{Revision: s.Revision()}}
}

// applyPlanned applies an entry of a plan. It must be refused whole with that reason, or apply if the reason is empty.
func applyPlanned(t *testing.T, s *State, b Batch, reason string) (*State, []Result) {
	t.Helper()
	entry := [16]byte{byte(s.lastSeq)}
	next, results, changes, err := ApplyBatch(s, b, entry)
	if err != nil {
		t.Fatal(err)
	}
	if err := next.Check(); err != nil {
		t.Fatal(err)
	}
	same := b // the entry that must give the same objects
	same.Plan = nil
	got := ""
	for i, r := range results {
		if r.Err != nil {
			got = r.Err.Message
		}
		if remembered := next.ResultsOf(entry)[i]; r.Changed != (reason == "") || r.Revision != remembered.Revision {
			t.Fatalf("%T gives %+v (%v), and %+v if it is repeated; want the refusal %q",
				b.Commands[i], r, r.Err, remembered, reason)
		}
	}
	if !strings.Contains(got, reason) {
		t.Fatalf("the refusal is %q, want %q", got, reason)
	}
	if reason != "" {
		same.Commands = nil
	}
	want, _, wantChanges, _ := ApplyBatch(s, same, entry)
	sameState := objectsHash(next) == objectsHash(want) && next.Revision() == want.Revision()
	if !sameState || !reflect.DeepEqual(changes, wantChanges) {
		t.Fatalf("the entry changes %v, want %v", changes, wantChanges)
	}
	return next, results
}

// objectsHash returns the part of the hash that is not due to the results of entries.
func objectsHash(s *State) uint64 {
	sum := s.hash
	for id, e := range s.applied.all() {
		sum -= e.digest(id)
	}
	return sum
}

func TestPlanAppliesWholeOrNotAtAll(t *testing.T) {
	task, node, service := id[model.TaskID]("task"), id[model.NodeID]("n"), id[model.ServiceID]("svc")
	node2 := id[model.NodeID]("n2")
	s := apply(t, populated(t), RaiseLevel{model.PlanLevel})
	web, _ := s.Service(service)
	update := func(command string) Command {
		spec := web.Spec
		spec.Task.Command = []string{command}
		return UpdateService{ID: service, Spec: spec}
	}
	s = apply(t, s, update("broken"), CloseSession{Node: node2, Epoch: 1, Manager: node})
	report := func(st model.TaskState) Command {
		return UpdateTaskStatus{Task: task, Node: node, Status: model.TaskStatus{State: st}}
	}
	drain := SetDesired{Task: task, Desired: model.DesireDraining}
	rollback := RollbackService{ID: service, Message: "it failed"}
	ingress := AllocateNodeIngress{node2, []netip.Prefix{netip.MustParsePrefix("10.0.0.3/24")}}
	failure := ReportPorts{Node: node2, Epoch: 1, Failures: []model.PartFailure{{Part: "ports"}}}

	for _, tc := range []struct {
		name             string
		planned, between Command
		refusal          string
	}{
		{"an update before a rollback", rollback, update("fixed"), "service web was changed meanwhile"},
		{"a node comes back", MarkNodeDown{node2, epoch}, OpenSession{Node: node2}, "was heard of meanwhile"},
		{"a node stops", MarkNodeDown{node2, epoch}, AnnounceStop{Node: node2, Epoch: 1}, "node host was changed"},
		{"the work is done", drain, drain, "was made meanwhile"},
		{"a task is stopped", TieTask{Task: task, Tied: true}, drain, "was changed meanwhile"},
		{"another object changes", drain, update("fixed"), ""},
		{"a task begins to run", drain, report(model.TaskRunning), ""},
		{"a task fails", drain, report(model.TaskFailed), ""},
		{"a node reports", ingress, failure, ""},
		{"a node acknowledges", CloseSession{node, 1, node}, Acknowledge{node, 1, s.Revision()}, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			message := func(text string) Command { return SetTaskMessage{Task: id[model.TaskID]("task2"), Message: text} }
			b := planned(t, s, message("before"), tc.planned, message("after"))
			applyPlanned(t, s, b, "")
			applyPlanned(t, apply(t, s, tc.between), b, tc.refusal)
		})
	}
}

func TestLaterEntryOfAPlanKnowsItsOwnChanges(t *testing.T) {
	s := populated(t)
	service := id[model.ServiceID]("svc")
	status := func(message string) Command {
		return SetUpdateStatus{service, 1, model.UpdateStatus{Message: message}}
	}
	other := func(name string) Command { return CreateNode{model.Node{ID: id[model.NodeID](name)}} }
	b := planned(t, s, status("1"))
	next := func(results []Result, c Command) {
		b.Plan, b.Commands = new(b.Plan.With(results)), []Command{c}
	}
	s, results := applyPlanned(t, apply(t, s, other("a")), b, "")
	next(results, status("2"))
	s, results = applyPlanned(t, s, b, "")
	next(results, status("3"))
	s, results = applyPlanned(t, apply(t, s, other("b")), b, "")
	next(results, status("4"))
	if len(b.Plan.Own) != 2 {
		t.Errorf("adjacent revisions are not joined: %v", b.Plan.Own)
	}
	applyPlanned(t, s, b, "")
	applyPlanned(t, apply(t, s, status("of someone else")), b, "was changed meanwhile")

	b.Commands = []Command{RemoveNode{ID: id[model.NodeID]("b")}} // it was created between two entries
	applyPlanned(t, s, b, "was changed meanwhile")
}

func TestRefusedPlanKeepsWhatCameBefore(t *testing.T) {
	s := apply(t, populated(t), RaiseLevel{model.PlanLevel}, RecordBackup{})
	drain := SetDesired{Task: id[model.TaskID]("task"), Desired: model.DesireDraining}
	plan := planned(t, s, SetTaskMessage{Task: id[model.TaskID]("task2"), Message: "x"}, drain)
	plan.At, plan.ClockStep = epoch.Add(-time.Hour), -time.Hour
	if stepped, _ := applyPlanned(t, apply(t, s, drain), plan, "meanwhile"); stepped.Revision() != s.Revision()+2 {
		t.Error("the clock's step was lost with the plan")
	}

	log := []Batch{{At: epoch, Commands: []Command{drain}}, plan, {At: epoch, Commands: []Command{SetTokens{}}}}
	together, single := Begin(s), s
	for i, b := range log {
		if _, _, err := together.Apply(b, [16]byte{byte(i)}); err != nil {
			t.Fatal(err)
		}
		single, _, _, _ = ApplyBatch(single, b, [16]byte{byte(i)})
	}
	if together.Commit().Hash() != single.Hash() {
		t.Error("entries that are applied together give another state than one by one")
	}
}

// A plan that changes a network twice names a revision of its draft, which another entry may have taken.
func TestPlanWithARevisionOfItsDraft(t *testing.T) {
	network, node := id[model.NetworkID]("net"), id[model.NodeID]("n")
	s := apply(t, populated(t), RaiseLevel{model.PlanLevel}, RemoveNode{id[model.NodeID]("n2"), true},
		CloseSession{node, 1, node}, MarkNodeDown{node, epoch})
	n, _ := s.Network(network)
	subnet := netip.MustParsePrefix("10.0.2.0/24")
	for _, cmds := range [][]Command{
		{
			ChangeSubnets{ID: network, Add: []model.IPAMConfig{{Subnet: subnet}}},
			FinishSubnets{network, s.Revision() + 1, []netip.Prefix{subnet}},
		},
		{
			AdvanceNetwork{ID: network, Version: n.Meta.Updated, Changing: true},
			AdvanceNetwork{ID: network, Version: s.Revision() + 1},
		},
	} {
		b := planned(t, s, cmds...)
		_, results, _, _ := ApplyBatch(apply(t, s, SetTokens{}), b, [16]byte{})
		if !results[1].Changed {
			t.Errorf("an unrelated change refuses %T: %v", cmds[1], results[1].Err)
		}
		back := OpenSession{Node: node, Description: model.NodeDescription{FeatureLevel: model.PlanLevel}}
		applyPlanned(t, apply(t, s, back), b, "has yet to")
	}
}

// Some commands name a time that an earlier one has stored in the draft. The entry has a later time.
func TestPlanWithATimeOfItsDraft(t *testing.T) {
	node, task := id[model.NodeID]("n"), id[model.TaskID]("task")
	s := apply(t, populated(t), RaiseLevel{model.PlanLevel}, CloseSession{node, 1, node})
	decide := func(after uint64) Command {
		return DecideVolumes{Node: node, Volumes: []VolumeChoice{{Name: "data", After: after}}}
	}
	for _, cmds := range [][]Command{
		{MarkNodeDown{node, epoch}, GiveUpTask{task, epoch}},
		{decide(0), decide(uint64(epoch.UnixMilli()))},
	} {
		b := planned(t, s, cmds...)
		b.At = epoch.Add(time.Second)
		if _, results, _, _ := ApplyBatch(s, b, [16]byte{}); !results[1].Changed {
			t.Errorf("a slow commit refuses %T: %v", cmds[1], results[1].Err)
		}
		byAnother, _, _ := Apply(s, cmds[0], Meta{At: b.At})
		b.Commands = cmds[1:]
		applyPlanned(t, byAnother, b, "meanwhile")
	}
}

func TestPlanBasisNeedsItsLevel(t *testing.T) {
	basis := &PlanBasis{Revision: 7, Own: []RevisionRange{{9, 12}, {15, 15}}}
	for level, want := range map[uint32]*PlanBasis{0: basis, model.PlanLevel: basis, model.PlanLevel - 1: nil} {
		data, err := EncodeBatch(Batch{Commands: []Command{PruneSecrets{}}, Plan: basis, Level: level})
		if err != nil {
			t.Fatal(err)
		}
		got, err := DecodeBatch(Restamp(data, Batch{At: epoch, Level: level}))
		if err != nil || !reflect.DeepEqual(got.Plan, want) {
			t.Errorf("level %d: %v (%v), want %v", level, got.Plan, err, want)
		}
	}
}

func TestStepJoinsItsCommands(t *testing.T) {
	d := NewDraft(populated(t), epoch)
	say := func(text string) { d.Do(SetTaskMessage{Task: id[model.TaskID]("task2"), Message: text}) }
	say("a")
	d.Step(func() {})
	d.Step(func() {
		say("a") // it changes nothing
		say("b")
		d.Step(func() { say("c") })
	})
	say("d")
	if want := []bool{false, false, true, false}; !slices.Equal(d.Joined(), want) {
		t.Errorf("got %v, want %v", d.Joined(), want)
	}
}
