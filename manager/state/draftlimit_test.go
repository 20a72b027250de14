package state

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestFullDraftEndsAfterANewTask(t *testing.T) {
	d := NewDraft(populated(t), epoch)
	d.Bound(1, 0)
	d.Do(CreateTask{newTask("task", 1)}) // a rejected command does not count
	if r := d.Do(CreateTask{newTask("third", 3)}); r.Err != nil || !d.Full() {
		t.Fatalf("%+v, full: %t", r, d.Full())
	}
	if r := d.Do(CreateTask{newTask("fourth", 4)}); r.Err == nil || len(d.Commands()) != 1 {
		t.Errorf("a full draft has taken a command: %+v", r)
	}

	d = NewDraft(populated(t), epoch)
	d.Bound(2, 0)
	for i := range 10 {
		d.Do(SetTaskMessage{Task: id[model.TaskID]("task2"), Message: fmt.Sprint(i)})
	}
	if !d.Full() || len(d.Commands()) != 4 {
		t.Errorf("without a new task, the draft has taken %d commands", len(d.Commands()))
	}
}

func TestTooManyTasksAreStillReplaced(t *testing.T) {
	d := NewDraft(populated(t), epoch)
	d.Bound(100, 2)
	if r := d.Do(CreateTask{newTask("third", 3)}); r.Err == nil {
		t.Error("a slot was begun above the limit")
	}
	d.Do(SetDesired{Task: id[model.TaskID]("task2"), Desired: model.DesireShutdown})
	if r := d.Do(CreateTask{newTask("successor", 2)}); r.Err != nil {
		t.Errorf("a task is not replaced: %v", r.Err)
	}
}
