package planner

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// proposePlan applies a plan in entries of about limit commands, and calls between before each. It reports whether all
// have applied.
func (c *cluster) proposePlan(r Result, limit int, between func(next state.Batch)) bool {
	c.t.Helper()
	p := r.Proposal()
	for !p.Done() {
		b := p.Next(limit)
		between(b)
		results, _ := c.proposeBatch(b)
		p.Record(results)
	}
	return !p.Refused()
}

// checkAppliesLater checks that a plan relies on neither the time nor the revisions of its draft. Such a plan would be
// refused again and again.
func (c *cluster) checkAppliesLater(r Result) {
	c.t.Helper()
	b := r.Proposal().Next(len(r.Commands))
	if b.Plan == nil {
		return
	}
	b.At = c.now.Add(600 * time.Millisecond)
	unrelated := state.CreateNode{Node: model.Node{ID: nodeID("unrelated")}}
	later, _, _ := state.Apply(c.s, unrelated, state.Meta{At: c.now})
	_, results, _, _ := state.ApplyBatch(later, b, [16]byte{15: 1})
	for i, result := range results {
		if result.Err != nil {
			c.t.Fatalf("a slow commit refuses the plan at %T%+[1]v: %v", b.Commands[i], result.Err)
		}
	}
}

func has[T state.Command](cmds []state.Command) bool {
	return slices.ContainsFunc(cmds, func(c state.Command) bool {
		_, ok := c.(T)
		return ok
	})
}

func TestEntriesEndBetweenSteps(t *testing.T) {
	for limit := 1; limit <= 5; limit++ {
		c := newCluster(t)
		c.doAll("init; node create n1; network create app; service create web replicas=7 network=app parallelism=0; settle")
		c.doAll("service update web command=new; plan; acks; plan; agents; settle; service update web command=newer")
		stops := 0
		applied := c.proposePlan(c.run(), limit, func(b state.Batch) {
			if len(b.Commands) > max(limit, 2) {
				t.Errorf("an entry has %d commands, and the limit is %d", len(b.Commands), limit)
			}
			if _, isStop := b.Commands[len(b.Commands)-1].(state.SetDesired); isStop {
				t.Errorf("limit %d: an entry stops a task, and leaves its successor to the next", limit)
			}
			if has[state.SetDesired](b.Commands) {
				stops++
			}
		})
		if !applied || stops < 3 {
			t.Errorf("limit %d: %d entries stop tasks; applied: %t", limit, stops, applied)
		}
	}
}

func TestStepsBeforeACommand(t *testing.T) {
	r := Result{Commands: make([]state.Command, 5), joined: []bool{false, true, false, true, true}}
	for index, want := range []int{0, 0, 2, 2, 2} {
		if got := len(r.StepsBefore(index).Proposal().Next(EntryCommands).Commands); got != want {
			t.Errorf("the steps before command %d have %d commands, want %d", index, got, want)
		}
	}
}

// The nodes report on every task and acknowledge before each entry, as they do if commits are slow.
func TestReportsRefuseNoPlan(t *testing.T) {
	c := newCluster(t)
	c.doAll("init; node create n1; node create n2; node create n3; network create app")
	report := func(state.Batch) {
		var cmds []state.Command
		for task := range c.s.Tasks() {
			task.Status.Message = fmt.Sprint("report ", c.n)
			if task.Status.State > model.TaskAssigned && !task.Status.State.Terminal() {
				cmds = append(cmds, state.UpdateTaskStatus{Task: task.ID, Node: task.Node, Status: task.Status})
			}
		}
		must(c.propose(cmds...))
		c.agents()
		c.acks()
		c.now = c.now.Add(600 * time.Millisecond)
	}
	for _, change := range []string{
		"service create web replicas=30 network=app parallelism=10", "service update web replicas=60",
		"service update web command=new", "node update n2 availability=drain", "service update web replicas=5",
	} {
		c.doAll(change)
		for range 60 {
			if !c.proposePlan(c.run(), 20, report) {
				t.Fatalf("after %q, a plan was refused: %v", change, c.log[len(c.log)-1].results)
			}
			c.agents()
			c.acks()
			c.now = c.now.Add(600 * time.Millisecond)
		}
	}
	running := 0
	for task := range c.s.Tasks() {
		if task.Status.State == model.TaskRunning {
			running++
		}
	}
	if running != 5 {
		t.Errorf("%d tasks run, want 5", running)
	}
}

// Below model.PlanLevel, the cuts between entries do what the rule does from then on.
func TestNodeThatComesBackKeepsItsTasks(t *testing.T) {
	for _, level := range []int{model.PlanLevel - 1, model.PlanLevel} {
		for name, tc := range map[string]struct {
			before  string
			needsIt func([]state.Command) bool
		}{
			"marked as down": {"pass 1m", has[state.MarkNodeDown]},
			"given up":       {"pass 1m; plan; service update web replicas=0", has[state.GiveUpTask]},
		} {
			t.Run(fmt.Sprint(name, " at level ", level), func(t *testing.T) {
				c := newCluster(t)
				c.doAll(fmt.Sprintf("init level=%d; node create n1; node create n2; network create app", level))
				c.doAll("service create web replicas=2 network=app; settle; node lost n2; " + tc.before)
				var tasksThen []string
				applied := c.proposePlan(c.run(), EntryCommands, func(b state.Batch) {
					if (b.Plan != nil) != (level == model.PlanLevel) {
						t.Errorf("the entry has the basis %v", b.Plan)
					}
					if tc.needsIt(b.Commands) {
						must(c.propose(c.open("n2")))
						tasksThen = c.tasksOn("n2")
					}
				})
				if applied || len(tasksThen) == 0 || !slices.Equal(c.tasksOn("n2"), tasksThen) {
					t.Errorf("applied: %t; n2 has %q, and had %q", applied, c.tasksOn("n2"), tasksThen)
				}
				if count := c.s.TaskCount(); name == "marked as down" && count != 2 {
					t.Errorf("there are %d tasks: %q", count, c.show("tasks", ""))
				}
			})
		}
	}
}

func (c *cluster) tasksOn(node string) (out []string) {
	for t := range c.s.TasksByNode(nodeID(node)) {
		out = append(out, fmt.Sprint(t.Name(), " ", t.Status.State, " ", t.Desired))
	}
	return out
}
