package state

// bound limits the work of a Draft. The zero value is no limit.
type bound struct {
	commands, tasks int
	kept            int // commands so far
	full            bool
}

var (
	errFull  = reject(FailedPrecondition, "the plan is full")
	errTasks = reject(FailedPrecondition, "the cluster has as many tasks as it may have")
)

// Bound limits a Draft. It is full after at most twice the number of commands, and then rejects all others. While the
// State has the number of tasks, the Draft rejects the first task of a slot; tasks that exist are still replaced.
func (d *Draft) Bound(commands, tasks int) { d.x.bound = bound{commands: commands, tasks: tasks} }

// Full reports whether the Draft takes no more commands.
func (d *Draft) Full() bool { return d.x.bound.full }

// count notes a command that has changed the state. If possible, a plan ends after a new task, so that it does not stop
// a task without creating its successor.
func (b *bound) count(c Command) {
	b.kept++
	_, created := c.(CreateTask)
	b.full = b.commands > 0 && (b.kept >= b.commands && created || b.kept >= 2*b.commands)
}

// tooManyTasks reports whether a command would begin a slot although s has reached the limit of tasks.
func (b *bound) tooManyTasks(s *State, c Command) bool {
	if b.tasks == 0 || s.TaskCount() < b.tasks {
		return false
	}
	create, ok := c.(CreateTask)
	if !ok {
		return false
	}
	for range s.Shared().TasksBeside(&create.Task) {
		return false
	}
	return true
}
