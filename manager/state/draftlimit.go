package state

// draftLimit limits the work of a Draft, on which a planner tries the commands of one plan. The zero value is no limit.
type draftLimit struct {
	maxCommands, maxTasks int
	commandCount          int // commands that have changed the state
	full                  bool
}

var (
	errDraftFull = reject(FailedPrecondition, "the plan is full")
	errTaskLimit = reject(FailedPrecondition, "the cluster has as many tasks as it may have")
)

// Bound sets two limits for a Draft.
//
// After maxCommands commands, the Draft becomes full at the next chance, and then rejects all commands. That chance is
// a CreateTask, so that a plan does not stop a task without creating its successor. At twice maxCommands, it is full in
// any case.
//
// While the State has maxTasks tasks, the Draft rejects a task for a slot that has none. Existing tasks are still
// replaced.
func (d *Draft) Bound(maxCommands, maxTasks int) {
	d.x.limit = draftLimit{maxCommands: maxCommands, maxTasks: maxTasks}
}

// Full reports whether the Draft takes no more commands.
func (d *Draft) Full() bool { return d.x.limit.full }

// countCommand notes a command that has changed the state.
func (b *draftLimit) countCommand(c Command) {
	b.commandCount++
	_, createdTask := c.(CreateTask)
	atSoftLimit := b.commandCount >= b.maxCommands && createdTask
	atHardLimit := b.commandCount >= 2*b.maxCommands
	b.full = b.maxCommands > 0 && (atSoftLimit || atHardLimit)
}

// exceedsTaskLimit reports whether a command would begin a slot although s has reached the limit of tasks.
func (b *draftLimit) exceedsTaskLimit(s *State, c Command) bool {
	if b.maxTasks == 0 || s.TaskCount() < b.maxTasks {
		return false
	}
	create, ok := c.(CreateTask)
	if !ok {
		return false
	}
	for range s.Shared().TasksBeside(&create.Task) {
		return false // the slot has a task already
	}
	return true
}
