package raftnode

// Work is one kind of the work that a node does.
type Work int

// These are the kinds of Work.
const (
	WorkRaft Work = iota
	WorkLog
	WorkApply
	WorkSnapshot
	Rounds // their number
)

// Round does one round of one kind of the work that Run does, and reports whether there was any. Tests call it on a
// node that does not run. They choose the order from a seed, so that they can replay it.
func (n *Node) Round(kind Work) (more bool, err error) {
	switch kind {
	case WorkLog:
		return n.stepLog()
	case WorkApply:
		return n.stepApply()
	case WorkSnapshot:
		return n.stepSnapshot()
	default:
		return n.stepRaft()
	}
}

// Tick advances the clock of a node that does not run by one tick.
func (n *Node) Tick() error {
	n.checkStorage()
	return n.with(func(c *core) error { c.tick(); return nil })
}
