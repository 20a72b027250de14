package floating

import (
	"fmt"
	"math"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

const (
	// A candidate takes an address after so many asks without an answer, one in each askEvery. A busy host or LAN
	// delays answers, so it needs fewer only if the address is offered.
	asks, asksForOffer = 8, 3
	askEvery           = 100 * time.Millisecond
	// staggerStep is the further delay of a candidate for each doubling of its rank.
	staggerStep = 150 * time.Millisecond
	// storedDelay is the time that a daemon gives the managers after its start, before it takes a stored address.
	storedDelay = time.Second
	// isolatedRank is the rank of a node without managers and peers. It is added to that of a less fit node.
	isolatedRank = 127
	// witnesses is the number of ranks that reply to heartbeats. As long as none does, a further one joins in each
	// witnessStep.
	witnesses   = 3
	witnessStep = 100 * time.Millisecond
	// idleEvery is the longest time between two steps.
	idleEvery = 4 * time.Second
)

// rank returns the rank with which the node asks. An isolated node believes that it is the first, and comes late.
func (in *Input) rank() uint16 {
	if in.isolated() {
		return isolatedRank
	}
	if in.handicap() != "" {
		return in.Rank + isolatedRank
	}
	return in.Rank
}

// stagger returns the delay of the node. It grows slowly with the rank, because the nodes before it may lack a link.
func (in *Input) stagger() time.Duration {
	return time.Duration(math.Log2(float64(in.rank())+1) * float64(staggerStep))
}

// candidate is the state of a node that does not hold the address.
type candidate struct {
	askAt     time.Time // of the next ask
	asked     int       // asks without an answer so far
	restUntil time.Time // it sends no probe until then, because a host has answered
	suspects  []suspect
	peerAt    time.Time // of the last bare Ask of another node
	// missedAt is the last time at which a running holder did not answer on the LAN.
	missedAt    time.Time
	missedAgain bool
	// waitsFor is the MAC of that holder, while the holder is the only reason for the present wait.
	waitsFor model.MAC
	// waitsForContact is set while this node's silent link is the only reason for the present wait.
	waitsForContact bool

	invitedAt time.Time
	claims    bool
	claimAt   time.Time // from when it may claim; zero: it is no better than the holder
	// beat is the last heartbeat of the holder that this node witnesses.
	beat   Frame
	beatAt time.Time
	bareAt time.Time // of the last bare one
	// standsIn is set if it does so because the holder has had no witness since witnessedAt.
	standsIn    bool
	witnessedAt time.Time
	offer       offer // the last one that made it ask
	// answer is the last answer to its own probes. That host has answered from answerSince to answerAt.
	answer                Frame
	answerSince, answerAt time.Time
	askedAt               time.Time
	vacantSince           time.Time // since when it would ask, if it could
}

type offer struct {
	term uint64
	from model.MAC
	to   model.NodeID
}

// wait starts the time of silence again.
func (c *candidate) wait(now time.Time, in *Input) {
	c.askAt, c.asked, c.restUntil = now.Add(silence+in.stagger()), 0, time.Time{}
	c.waitsFor, c.waitsForContact = model.MAC{}, false
}

func (c *candidate) next(now time.Time, counts bool) time.Time {
	next := now.Add(idleEvery)
	if counts || c.claims {
		next = now.Add(beatEvery)
	}
	for _, t := range []time.Time{c.askAt, c.claimAt} {
		if t.After(now) {
			next = earlier(next, t)
		}
	}
	return next
}

// open reports whether a row offers the address to this node.
func (in *Input) open(r Row) bool { return r.State == Offering && (r.To == "" || r.To == in.Self) }

// offeredBy reports whether the node with a MAC offers the address to this one.
func (in *Input) offeredBy(mac model.MAC) bool {
	for _, r := range in.Rows {
		if r.MAC == mac && in.open(r) {
			return true
		}
	}
	return false
}

// followOffers ends the wait if there is a new offer.
func (e *Election) followOffers(now time.Time, in *Input) {
	var best offer
	for id, r := range in.Rows {
		newer := r.Term > best.term || r.Term == best.term && lower(r.MAC, best.from)
		if in.open(r) && in.Nodes[id] != gossip.Dead && newer {
			best = offer{r.Term, r.MAC, r.To}
		}
	}
	c := &e.candidate
	if best != c.offer && best.term != 0 && now.Sub(e.failedAt) >= failurePause {
		c.askAt, c.asked, c.restUntil = now, 0, time.Time{}
		if best.to == "" {
			c.askAt = now.Add(in.stagger())
		}
	}
	c.offer = best
}

func (e *Election) hearAsCandidate(now time.Time, in *Input, f Frame) {
	c := &e.candidate
	if now.Sub(e.failedAt) < failurePause {
		return
	}
	switch f.Kind {
	case Heartbeat:
		if f.From != c.beat.From && !c.beat.Offering && now.Sub(c.beatAt) < silence && !c.unheard(now) {
			return // a second holder
		}
		e.witness(now, in, f)
		if c.unheard(now) {
			return // probes show whether the holder receives anything
		}
		c.missedAt = time.Time{}
		if f.Offering && in.offeredBy(f.From) {
			return
		}
		c.wait(now, in)
		// While two hosts answer, skip the delay by rank: this candidate alone may be left to dismiss the rival.
		if hasRival := c.answer.From != f.From && now.Sub(c.answerAt) < reportAfter; hasRival {
			c.askAt = now.Add(silence)
		}
	case Ask:
		if f.Bare {
			c.peerAt = now
		}
		if c.offer.to == in.Self {
			return // no other node may take it
		}
		if c.asked == 0 || f.Rank < in.rank() || f.Rank == in.rank() && lower(f.From, e.link.MAC) {
			c.wait(now, in)
		}
	case Answer:
		e.hearAnswer(now, in, f)
	}
}

// unheard reports whether the holder's heartbeats have long had no witness, although this node replies to them.
func (c *candidate) unheard(now time.Time) bool {
	return c.standsIn && now.Sub(c.witnessedAt) > contactFor
}

// witness replies to a heartbeat if that is this node's job.
func (e *Election) witness(now time.Time, in *Input, f Frame) {
	c := &e.candidate
	if f.From != c.beat.From {
		c.witnessedAt, c.standsIn = now, false
	} else if f.Witnessed {
		c.witnessedAt = now
	}
	c.beat, c.beatAt = f, now
	c.standsIn = c.standsIn || now.Sub(c.witnessedAt) > beatEvery+time.Duration(in.Rank)*witnessStep
	if f.Bare {
		c.bareAt = now
	} else if f.Witnessed && now.Sub(c.bareAt) < silence {
		return // the holder's kernel would have to answer
	}
	if (in.Rank < witnesses || c.standsIn || c.claims) && (f.Bare || in.Budget.Spend(now, 1, routine)) {
		e.emit(in, Frame{Kind: Witness, To: f.From, Connected: !in.isolated(), Bare: f.Bare})
	}
}

// stand asks the LAN if that is due, and takes the address if nobody has answered.
func (e *Election) stand(now time.Time, in *Input) {
	c := &e.candidate
	if now.Before(c.askAt) {
		c.vacantSince = time.Time{}
		return
	}
	if !in.able() {
		c.asked = 0
		if c.vacantSince.IsZero() {
			c.vacantSince = now
		}
		return
	}
	if !c.vacantSince.IsZero() { // other nodes may have become able at the same time
		c.vacantSince, c.askAt = time.Time{}, now.Add(in.stagger()+time.Millisecond)
		return
	}
	if now.Sub(c.askAt) > beatEvery { // this node was held up, and may not have read an answer yet
		c.asked = 0
	}
	running := e.runningHolder(now, in)
	if c.asked >= asks || c.asked >= asksForOffer && c.offer.term != 0 && len(c.suspects) == 0 {
		if e.abstains(now, in, running) {
			return
		}
		if in.Budget.Spend(now, 1+int(min(c.offer.term, 1)), urgent) { // an offer also needs a dismissal
			e.take(now, in)
			return
		}
	}
	e.ask(now, in)
}

func (e *Election) take(now time.Time, in *Input) {
	h := &holder{since: now, announceUntil: now.Add(announceFor), rivals: map[model.MAC]*rival{}}
	h.probeAt = now.Add(beatEvery)
	e.emitEach(in, Frame{Kind: Announce}) // before the predecessor falls silent
	if from := e.candidate.offer.from; !from.IsZero() {
		h.predecessor, h.witnessAt = from, now
		e.emitEach(in, Frame{Kind: Dismiss, To: from})
	}
	for _, r := range in.Rows {
		e.mem.Term = max(e.mem.Term, r.Term)
	}
	e.mem = Memory{Term: max(e.mem.Term, e.candidate.beat.Term) + 1, Move: e.mem.Move}
	e.held, e.candidate, e.failure = h, candidate{}, ""
	e.Takeovers++
}

// candidateProblem returns why the node does not take an address that has no holder, or could not take over.
func (e *Election) candidateProblem(now time.Time, in *Input) string {
	c := &e.candidate
	switch {
	case e.linkProblem(now, in) != "":
		return e.linkProblem(now, in)
	case in.liveHolder(anyRow) || now.Sub(c.beatAt) < reportAfter:
	case e.failure != "" && now.Sub(e.failedAt) < 2*failurePause:
		return e.failure
	case now.Sub(c.answerAt) < reportAfter+in.pace() && c.answerAt.Sub(c.answerSince) >= reportAfter:
		if in.termOf(c.answer.From) == 0 && c.answer.From != c.beat.From {
			return foreign(c.answer)
		}
	case c.vacantSince.IsZero() || now.Sub(c.vacantSince) < reportAfter || !in.Admitted || in.Rank > 0:
	case e.mayBeHeld(now, in): // this node cannot hear the LAN
	case in.Link.Index == 0:
		return in.NoLink
	case !in.Ready:
		return unapplied
	}
	return ""
}

func (e *Election) linkProblem(now time.Time, in *Input) string {
	if !e.doubts(now) || !e.candidate.missedAgain || !in.able() {
		return ""
	}
	return fmt.Sprintf("its probes on %s do not reach the holder", in.Link.Name)
}

// mayBeHeld reports whether the kernel of a node with a row may still have the address.
func (e *Election) mayBeHeld(now time.Time, in *Input) bool {
	for id, r := range in.Rows {
		if since, dead := e.deadSince[id]; r.State.Holds() && (!dead || now.Sub(since) < Lifetime) {
			return true
		}
	}
	return false
}

func foreign(f Frame) string { return fmt.Sprintf("the host with MAC %s answers for %s", f.From, f.IP) }
