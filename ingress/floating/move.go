package floating

import (
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// offerFor is the time for which a holder offers the address for a move.
	offerFor = 5 * time.Second
	// staleAfter is the age from which a request to move is not carried out.
	staleAfter = 30 * time.Second
)

// moves is the state of the requests to move the address.
type moves struct {
	until   time.Time // end of the offer
	to      model.NodeID
	contact time.Time // of the last step with a manager
	// returned is the time at which the node got a manager again after more than staleAfter, or at first.
	returned time.Time
}

// followMove acts once on each request. If the node has just returned to the managers, the request may have waited for
// it. Only then is the managers' clock compared with this one.
func (e *Election) followMove(now time.Time, in *Input) {
	m := &e.moves
	if in.Manager {
		if now.Sub(m.contact) > staleAfter {
			m.returned = now
		}
		m.contact = now
	}
	if e.held == nil {
		m.until = time.Time{}
	}
	move := in.Address.Move
	if move.Number == e.mem.Move || in.Stored {
		return
	}
	// The number falls if the cluster is restored from a backup.
	isNew := move.Number > e.mem.Move
	e.mem.Move = move.Number
	stale := now.Sub(m.returned) < staleAfter && now.Sub(move.At).Abs() > staleAfter
	if isNew && !stale && e.held != nil && move.From == in.Self && move.To != in.Self {
		m.until, m.to = now.Add(offerFor), move.To
	}
}
