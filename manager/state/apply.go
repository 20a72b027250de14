package state

import "time"

// Apply applies one command. If the command is rejected or has nothing to do, Apply returns s itself.
func Apply(s *State, c Command, m Meta) (*State, Result, []Change) {
	x := newTx(s, m)
	r := x.do(c)
	if !r.Changed {
		return s, r, nil
	}
	return x.commit(), r, x.changes
}

// Batch is one log entry. Its commands are applied in order. Without Plan they are independent: a rejected command does
// not affect the others.
type Batch struct {
	At       time.Time
	Actor    string
	Origin   Origin
	Commands []Command
	// Level is the feature level that the batch is encoded for; 0 means the highest.
	Level uint32
	// ClockStep is the amount by which the leader's clock, which gave At, has jumped since the previous entry.
	ClockStep time.Duration
	// Plan is set if the commands belong to a plan of the leader. They then apply together, or not at all: see plan.go.
	// It is not encoded below model.PlanLevel.
	Plan *PlanBasis
	// Session is set if the commands are its reports. It is not encoded below model.PlanLevel either.
	Session Session
}

// ApplyBatch applies a log entry. If the State remembers that the entry was applied before, ApplyBatch returns s itself
// and the original results.
func ApplyBatch(s *State, b Batch, entryID [16]byte) (*State, []Result, []Change, error) {
	e := Begin(s)
	results, changes, err := e.Apply(b, entryID)
	if err != nil {
		return s, nil, nil, err
	}
	return e.Commit(), results, changes, nil
}

// Entries applies several log entries without creating a State after each, which saves time. The resulting State is the
// same.
type Entries struct {
	base    *State
	x       *tx
	changed bool // at least one entry was new, or had a clock step
}

// Begin starts from s and does not modify it.
func Begin(s *State) *Entries { return &Entries{base: s, x: newTx(s, Meta{})} }

// Apply applies the next entry. After an error, the Entries must not be used any more.
func (es *Entries) Apply(b Batch, entryID [16]byte) ([]Result, []Change, error) {
	x := es.x
	x.changes, x.expectedChanges = nil, len(b.Commands)
	if b.ClockStep != 0 { // a step belongs to this position in the log, even if the entry was applied before
		es.changed = true
		x.m = Meta{At: b.At, Actor: "clock"}
		x.applyClockStep(b.ClockStep)
	}
	if e, ok := x.s.applied.get(string(entryID[:])); ok {
		results, err := e.results.decode()
		return results, x.changes, err
	}
	es.changed = true
	x.m = Meta{At: b.At, Actor: b.Actor, Origin: b.Origin, ID: entryID}
	revisionBefore := x.s.revision
	var results []Result
	switch {
	case b.Plan != nil:
		results = es.applyPlan(b.Commands, b.Plan) // replaces es.x
	case x.s.IsSuperseded(b.Session):
		results = x.refuseReports(len(b.Commands))
	default:
		results = es.applyEach(b.Commands)
	}
	es.x.recordResults(entryID, encodeResults(revisionBefore, results))
	return results, es.x.changes, nil
}

func (es *Entries) applyEach(cmds []Command) []Result {
	results := make([]Result, len(cmds))
	for i, c := range cmds {
		results[i] = es.x.do(c)
	}
	return results
}

// Commit returns the State after the entries. The Entries must not be used afterwards.
func (es *Entries) Commit() *State {
	if !es.changed {
		return es.base
	}
	return es.x.commit()
}

// Draft is a State on which planners try commands before they propose them. Each command is thus planned on the result
// of the previous ones.
type Draft struct {
	x        *tx
	commands []Command
	joined   []bool // see Joined
	rejected int
}

// NewDraft starts from s and does not modify it.
func NewDraft(s *State, now time.Time) *Draft {
	x := newTx(s, Meta{At: now})
	x.isDraft = true
	return &Draft{x: x}
}

// Do tries a command, and keeps it if it changes the state.
func (d *Draft) Do(c Command) Result {
	r := d.x.do(c)
	if r.Changed {
		d.commands, d.joined = append(d.commands, c), append(d.joined, false)
	}
	if r.Err != nil {
		d.rejected++
	}
	return r
}

// Step calls f, and makes one step of the commands that it adds. They get into the same log entry, so that none applies
// without the others. Any other command is a step by itself.
func (d *Draft) Step(f func()) {
	first := len(d.commands)
	f()
	for i := first + 1; i < len(d.commands); i++ {
		d.joined[i] = true
	}
}

// Joined reports for each of Commands whether it belongs to the same step as the one before it.
func (d *Draft) Joined() []bool { return d.joined }

// View returns the State after the commands so far. It is only valid until the next Do, so no iteration over it may
// continue past that call.
func (d *Draft) View() *State { return d.x.s }

// Now returns the time at which the commands are tried.
func (d *Draft) Now() time.Time { return d.x.m.At }

// Rejected returns the number of commands that were rejected.
func (d *Draft) Rejected() int { return d.rejected }

// Commands returns the commands that were kept.
func (d *Draft) Commands() []Command { return d.commands }
