package floating

import (
	"maps"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// announceFor is the time for which a holder announces with each heartbeat, after a takeover or a conflict.
	announceFor = 5 * time.Second
	// linger is the time for which a node still accepts connections after its offer was taken. Routers need a moment to
	// follow an announcement.
	linger = 300 * time.Millisecond
	// isolatedFor is the time for which a holder stays without managers and peers, although a candidate has some.
	isolatedFor = 3 * time.Second
	// mostRivals bounds the hosts that a holder remembers.
	mostRivals = 64
)

// holder is the state of a node that holds the address.
type holder struct {
	since                  time.Time
	beat                   Frame // the last heartbeat: other holders judge by it
	beatAt, renewAt        time.Time
	probeAt                time.Time // of the next heartbeat by ARP or NDP
	owes                   bool      // an announcement waits for it
	outdoneSince           time.Time
	claimants              map[model.NodeID]*claimant
	announceUntil          time.Time
	witnessAt              time.Time // of the last Witness
	connectedAt            time.Time // of the last one from a node that is not isolated
	challengedSince        time.Time // since when it is isolated, and has a witness that is not
	dismissedAt            time.Time
	dismissed, predecessor model.MAC
	rivals                 map[model.MAC]*rival

	offering     bool
	offerTo      model.NodeID
	offeredSince time.Time // since when the node wants to get rid of the address
	askedAt      time.Time // of the last Ask of a candidate
	releaseAt    time.Time // set once the offer is taken
}

// rival is another host that answers for the address.
type rival struct {
	answer              Frame
	since, last, beatAt time.Time
}

func (e *Election) hearAsHolder(now time.Time, in *Input, f Frame) {
	h := e.held
	if !h.releaseAt.IsZero() {
		return
	}
	switch f.Kind {
	case Dismiss:
		e.yield(now, in)
	case Ask:
		h.askedAt = now
	case Witness:
		for _, c := range h.claimants {
			if c.mac == f.From {
				c.witnessAt = now
			}
		}
		h.witnessAt = now
		if f.Connected {
			h.connectedAt = now
		}
		if f.Connected && in.isolated() && h.challengedSince.IsZero() {
			h.challengedSince = now
		}
	case Heartbeat:
		e.rival(now, f).beatAt = now
		if f.beats(h.beat) {
			e.yield(now, in)
		} else {
			e.dismiss(now, in, f.From)
		}
	case Answer:
		// A rival with a daemon gets the time for a heartbeat, unless it would lose in any case.
		r, term := e.rival(now, f), in.termOf(f.From)
		loses := term != 0 && h.beat.beats(Frame{Term: term, Witnessed: true, From: f.From})
		r.answer = f
		if loses || now.Sub(r.since) >= beatEvery*3/2 && now.Sub(r.beatAt) >= silence {
			e.dismiss(now, in, f.From)
		}
	}
}

// rival returns the record of a frame's sender.
func (e *Election) rival(now time.Time, f Frame) *rival {
	h := e.held
	r := h.rivals[f.From]
	if r == nil {
		r = &rival{since: now}
		if len(h.rivals) < mostRivals {
			h.rivals[f.From] = r
		}
		if !h.offering && (f.From != h.predecessor || now.Sub(h.since) > reportAfter) {
			e.Conflicts++
		}
	}
	r.last = now
	return r
}

// dismiss silences a rival, and corrects the hosts that have heard it.
func (e *Election) dismiss(now time.Time, in *Input, mac model.MAC) {
	h := e.held
	// A rival is heard several times at once. If the budget is spent, it will be heard again.
	if mac == h.dismissed && now.Sub(h.dismissedAt) < askEvery || !in.Budget.Spend(now, 1, urgent) {
		return
	}
	e.emitEach(in, Frame{Kind: Dismiss, To: mac})
	h.dismissed, h.dismissedAt = mac, now
	e.mem.Term = max(e.mem.Term, in.termOf(mac)+1) // it becomes the former holder at once
	// During announcements the next heartbeat is soon enough, so two hosts cannot race.
	if now.After(h.announceUntil) && in.Budget.Spend(now, 1, urgent) {
		e.emitEach(in, Frame{Kind: Announce})
	}
	h.announceUntil = now.Add(announceFor)
}

func (e *Election) yield(now time.Time, in *Input) {
	if h := e.held; !h.offering {
		e.release(now, in)
	} else if h.releaseAt.IsZero() {
		h.releaseAt = now.Add(linger)
	}
}

// hold does the regular work of a holder, and reports whether the lifetime must be renewed.
func (e *Election) hold(now time.Time, in *Input) (renew bool) {
	h := e.held
	maps.DeleteFunc(h.rivals, func(_ model.MAC, r *rival) bool { return now.Sub(r.last) > reportAfter })
	if !in.isolated() || now.Sub(h.connectedAt) > silence {
		h.challengedSince = time.Time{}
	}
	newer := in.liveHolder(func(id model.NodeID, r Row) bool { return before(e.mem.Term, in.Self, r.Term, id) })
	if newer && h.offering || e.outdone(now, in) {
		e.yield(now, in)
	}
	challenged := !h.challengedSince.IsZero() && now.Sub(h.challengedSince) >= isolatedFor
	if challenged || !h.releaseAt.IsZero() && !now.Before(h.releaseAt) {
		e.release(now, in)
	}
	if e.held == nil || !h.releaseAt.IsZero() {
		return false
	}
	for _, r := range in.Rows { // connections are passed to lower terms only
		if r.State == Released && r.Term >= e.mem.Term {
			e.mem.Term = r.Term + 1
		}
	}
	e.updateOffer(now, in)
	if now.Before(h.beatAt) && h.beat.Offering == h.offering {
		return false
	}
	return e.beat(now, in)
}

// beat sends a heartbeat and the announcements that are due, and reports whether the lifetime must be renewed.
func (e *Election) beat(now time.Time, in *Input) (renew bool) {
	h := e.held
	renew = !now.Before(h.renewAt)
	if renew {
		h.renewAt = now.Add(renewEvery)
	}
	// A daemon that has just started or woken up may be about to lose against another holder.
	sure := !h.beatAt.IsZero() && now.Sub(h.beatAt) < beatEvery
	h.beatAt = now.Add(beatEvery)
	h.beat = Frame{Kind: Heartbeat, From: e.link.MAC, Term: e.mem.Term, Offering: h.offering}
	h.beat.Witnessed = now.Sub(h.witnessAt) <= silence
	bare := h.beat
	bare.Bare = true
	e.emit(in, bare)
	h.owes = h.owes || renew && sure || now.Before(h.announceUntil)
	if !now.Before(h.probeAt) || len(h.rivals)+len(h.claimants) > 0 {
		e.probeAsHolder(now, in)
	}
	if ips := in.Address.Spec.IPs; len(ips) > 1 && (renew || len(h.rivals) > 0) {
		if ips[1].Is6() || in.Budget.Spend(now, 1, routine) {
			e.send = append(e.send, Frame{Kind: Probe, IP: ips[1], From: e.link.MAC})
		}
	}
	return renew
}

// probeAsHolder repeats the heartbeat by ARP or NDP, and announces the address if that is due.
func (e *Election) probeAsHolder(now time.Time, in *Input) {
	h := e.held
	// A rival keeps the taker of an offer asking. Those probes must not crowd out the one that finds the rival, nor
	// announcements its dismissal.
	contended := h.offering && now.Sub(h.askedAt) < silence
	share := routine
	if contended && !now.Before(h.probeAt) {
		share = urgent
	}
	if !in.Budget.Spend(now, 1, share) {
		return
	}
	e.emit(in, h.beat)
	h.probeAt = now.Add(in.pace())
	if h.owes && !contended && in.Budget.Spend(now, 1, urgent) {
		e.emitEach(in, Frame{Kind: Announce})
		h.owes = false
	}
}

// updateOffer offers the address during a move, to a better node, and as long as this one should not have it. If no
// other node takes it, it stays: clients are served better by such a node than by none.
func (e *Election) updateOffer(now time.Time, in *Input) {
	h := e.held
	unwanted, moving := !in.MayKeep || in.Closing, now.Before(e.moves.until)
	h.offerTo = e.successor(now, in)
	h.offering = unwanted || moving || h.offerTo != ""
	if h.offering && !h.beat.Offering { // a recent rival may take the offer, and must not be dismissed for that
		clear(h.rivals)
	}
	if moving && !in.Closing {
		h.offerTo = e.moves.to
	} else if unwanted {
		h.offerTo = ""
	}
	if !unwanted {
		h.offeredSince = time.Time{}
	} else if h.offeredSince.IsZero() {
		h.offeredSince = now
	}
}

func (h *holder) next() time.Time {
	if !h.releaseAt.IsZero() {
		return h.releaseAt
	}
	return h.beatAt
}

func (h *holder) problem(now time.Time) string {
	var worst *rival
	for _, r := range h.rivals {
		lasts := r.answer.IP.IsValid() && r.last.Sub(r.since) >= reportAfter
		if lasts && (worst == nil || lower(r.answer.From, worst.answer.From)) {
			worst = r
		}
	}
	switch {
	case worst != nil:
		return foreign(worst.answer) + ", too"
	case !h.offeredSince.IsZero() && now.Sub(h.offeredSince) >= offerFor:
		return "it is drained or does not meet the constraints, but no other node takes the address"
	}
	return ""
}
