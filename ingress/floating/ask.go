package floating

import (
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// Of a candidate's asks, the second and then every third comes with a probe. The first settles which node asks.
	firstProbe, probeStep = 1, 3
	// mostSuspects bounds the hosts that it probes by unicast.
	mostSuspects = 3
)

// suspect is a host for which a broadcast probe was answered. A switch that suppresses ARP also answers for dead hosts.
type suspect struct {
	mac    model.MAC
	ip     netip.Addr
	probed bool // by unicast
}

// ask sends the next ask. It does not count if its probe must wait for the budget, but keeps other candidates quiet.
func (e *Election) ask(now time.Time, in *Input) {
	c, f := &e.candidate, Frame{Kind: Ask, Rank: in.rank()}
	if c.asked == 0 {
		c.suspects = nil
	}
	c.askAt = now.Add(askEvery)
	switch {
	case now.Before(c.restUntil):
		c.askAt = now.Add(beatEvery)
	case c.asked%probeStep != firstProbe || c.asked >= asks:
		c.asked++
	case in.Budget.Spend(now, max(1, len(c.suspects)), asking):
		if len(c.suspects) == 0 {
			e.emitEach(in, f)
		}
		for i, s := range c.suspects {
			e.send = append(e.send, Frame{Kind: Ask, Rank: f.Rank, IP: s.ip, From: e.link.MAC, To: s.mac})
			c.suspects[i].probed = true
		}
		c.asked, c.askedAt, f.Probing = c.asked+1, now, in.Budget != nil
	}
	f.Bare = true
	e.emit(in, f)
}

func (e *Election) hearAnswer(now time.Time, in *Input, f Frame) {
	c := &e.candidate
	asked := now.Sub(c.askedAt) < beatEvery
	if asked {
		e.answered(now, in, f)
	}
	at := slices.IndexFunc(c.suspects, func(s suspect) bool { return s.mac == f.From })
	switch {
	case in.offeredBy(f.From) || e.expired(now, in, f.From):
	case !asked && c.offer.to == in.Self: // another candidate invites clients
	case !asked:
		c.wait(now, in)
	case c.asked == 0: // the round is over
	case at < 0 && len(c.suspects) < mostSuspects:
		c.suspects, c.asked = append(c.suspects, suspect{mac: f.From, ip: f.IP}), firstProbe
	case at < 0 || c.suspects[at].probed: // it goes on asking in place of the holder's heartbeats
		c.askAt, c.asked, c.restUntil, c.missedAt = now.Add(beatEvery), 0, now.Add(in.pace()), time.Time{}
	case f.IP.Is4(): // older Linux bridges also answer unicast NDP
		c.suspects[at].ip = f.IP
	}
}

// expired reports whether a MAC is that of a node whose daemon has been gone for a whole Lifetime. Its kernel no longer
// has the address, so only a switch answers for it.
func (e *Election) expired(now time.Time, in *Input, mac model.MAC) bool {
	for id, since := range e.deadSince {
		if in.Rows[id].MAC == mac && now.Sub(since) >= Lifetime {
			return now.Sub(e.candidate.beatAt) >= Lifetime
		}
	}
	return false
}

// answered notes an answer to this node's probe. If two kernels answer and no daemon decides, it dismisses one.
func (e *Election) answered(now time.Time, in *Input, f Frame) {
	c := &e.candidate
	if last := c.answer; f.From != last.From && now.Sub(c.answerAt) < askEvery && now.Sub(c.beatAt) >= silence {
		was, is := Frame{From: last.From, Term: in.termOf(last.From)}, Frame{From: f.From, Term: in.termOf(f.From)}
		if !in.Budget.Spend(now, 1, urgent) {
			return
		}
		if was.beats(is) {
			e.emitEach(in, Frame{Kind: Dismiss, To: f.From})
			return
		}
		e.emitEach(in, Frame{Kind: Dismiss, To: last.From})
	}
	if f.From != c.answer.From || now.Sub(c.answerAt) > reportAfter+in.pace() {
		c.answerSince = now
	}
	c.answer, c.answerAt = f, now
}
