package writers

import "github.com/swarmnet/swarmnet/model"

// Writer is a task or a standalone container with its writes.
type Writer struct {
	model.Task
	Writes []Write
}

// Excludes returns the reason why next must wait while w lasts, or "".
func (w Write) Excludes(next Write) string {
	switch {
	case !w.Overlaps(next.Place):
		return ""
	case w.Exclusive:
		return w.String() + " is exclusive"
	case next.Exclusive:
		return next.String() + " is exclusive"
	case next.Postgres != "" && next.Postgres == w.Postgres && !next.Shared:
		return "a second PostgreSQL server would corrupt the data in " + next.String()
	}
	return ""
}

// Conflict says why a task must not start.
type Conflict struct {
	First, Next model.Task
	Reason      string
}

// Check returns the conflict of next with one of the running writers, or nil. It returns one with next's own slot only
// if there is no other, because the managers stop that task to make way.
func Check(next Writer, running []Writer) (found *Conflict) {
	for _, first := range running {
		reason := first.excludes(next)
		if reason == "" {
			continue
		}
		found = &Conflict{First: first.Task, Next: next.Task, Reason: reason}
		if first.ShortName() != next.ShortName() {
			break
		}
	}
	return found
}

func (w Writer) excludes(next Writer) string {
	for _, held := range w.Writes {
		for _, wanted := range next.Writes {
			if reason := held.Excludes(wanted); reason != "" {
				return reason
			}
		}
	}
	return ""
}

// Refuses reports whether the start fails instead of waiting. That is so for a standalone container, whose command
// would hang.
func (c Conflict) Refuses() bool { return c.Next.Standalone() && c.First.Wanted() }

// Err returns the message for the task that cannot start, with its cause.
func (c Conflict) Err() error {
	first := c.First.ShortName()
	if !c.First.Wanted() {
		return model.CausePassing.Errorf("waiting for %s to stop, because %s", first, c.Reason)
	}
	cause := model.CauseSecondWriter.Of(first)
	cause.Advice = c.advice()
	if c.Refuses() {
		return cause.Errorf("%s is already writing, and %s: %s", first, c.Reason, cause.Advice)
	}
	return cause.Errorf("waiting for writer %s to end, because %s: %s", first, c.Reason, cause.Advice)
}

func (c Conflict) advice() string {
	const other = "use another volume, or stop the first writer with "
	service := c.First.ServiceName
	switch {
	case c.First.Standalone():
		return other + "`swarmnet stop " + c.First.Name() + "` on its node"
	case c.First.Service != c.Next.Service && c.First.Slot == 0:
		return other + "`swarmnet service rm " + service + "`"
	case c.First.Service != c.Next.Service:
		return other + "`swarmnet service scale " + service + "=0`"
	case c.First.ShortName() == c.Next.ShortName():
		return "if that task keeps running, use `swarmnet service update --update-order stop-first " + service + "`"
	case c.First.Slot == 0:
		return "give each node its own directory, or constrain the service to one node"
	}
	return "give each replica its own volume, or run `swarmnet service scale " + service + "=1`"
}
