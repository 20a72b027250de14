package flows

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/policy"
	"github.com/swarmnet/swarmnet/overlay/tally"
)

// Outcomes of a TCP connection, as its client sees them.
const (
	Answered   = "answered"
	Reset      = "reset"
	Unanswered = "unanswered"
)

// AnswerTime is the time after which a SYN counts as unanswered. TCP repeats it then.
const AnswerTime = time.Second

// target is a destination of a sandbox's connections. The times are in nanoseconds.
type target struct {
	// Open is the number of SYNs without an outcome. It is negative if replies were read before their SYNs.
	Open int64
	// Waiting is the value of Open at WaitingSince, less all replies since then. So at least so many have none yet.
	Waiting, WaitingSince            int64
	LastSYN, LastAnswer, LastFailure int64
	// Resets and Silences count the failures since the last answer or pause.
	Resets, Silences uint64
	Blocked          bool // by the egress policy
	Routed           bool // the last SYNs have left the sandbox's networks
}

func (t *target) lastUse() int64 { return max(t.LastSYN, t.LastAnswer, t.LastFailure) }

// handshakes are the increases of a target's counters in one reading.
type handshakes struct{ syns, accepts, resets count }

// settle takes a reading, and returns the number of connections that have turned out to be unanswered. The kernel
// cannot count these, because they have no packet of their own.
func (t *target) settle(h handshakes, now int64) (unanswered int64) {
	replies := int64(h.accepts.N + h.resets.N)
	t.Open += int64(h.syns.N) - replies
	t.Waiting -= replies
	t.LastSYN = max(t.LastSYN, h.syns.Last)
	overdue := now-t.WaitingSince >= int64(AnswerTime)
	if now-t.LastSYN >= int64(AnswerTime) {
		unanswered = max(t.Open, 0)
		t.Open = max(t.Open-unanswered, -replies) // the SYNs of these replies may be in the next reading
		t.Waiting = 0
	} else if overdue || t.Waiting <= 0 {
		unanswered = max(t.Waiting, 0)
		t.Open -= unanswered
		t.Waiting = t.Open
		t.WaitingSince = now
	}
	return unanswered
}

// noteFailures continues or ends the series of failures.
func (t *target) noteFailures(h handshakes, silences count) {
	t.LastAnswer = max(t.LastAnswer, h.accepts.Last)
	if h.accepts.N > 0 {
		t.Resets = 0
		t.Silences = 0
	}
	if last := max(h.resets.Last, silences.Last); last > t.LastAnswer {
		t.Resets += h.resets.N
		t.Silences += silences.N
		t.LastFailure = max(t.LastFailure, last)
	}
}

// readOutcomes passes the outcomes of a sandbox's connections to add. list has the increases of its counters.
func (h *History) readOutcomes(sandbox model.TaskID, list []tally.Counter, n *Names, now time.Time, add func(Key, count)) {
	increases := map[netip.AddrPort]handshakes{}
	routed := map[netip.AddrPort]bool{}
	overflow := false // then replies may be missing
	for _, c := range list {
		overflow = overflow || c.Place == tally.Lost
		if (c.Place == tally.Outbound || c.Place == tally.Blocked) && c.Protocol == "tcp" {
			routed[netip.AddrPortFrom(c.Peer, c.Port)] = true
		}
		if !c.Place.IsHandshake() || !c.Peer.IsValid() {
			continue
		}
		to := netip.AddrPortFrom(c.Peer, c.Port)
		more := increases[to]
		switch increase := (count{c.Count, c.Last.UnixNano()}); c.Place {
		case tally.SentSYN:
			more.syns = increase
		case tally.GotAccept:
			more.accepts = increase
		case tally.GotReset:
			more.resets = increase
		}
		increases[to] = more
		h.target(sandbox, to).Blocked = c.Unlisted
	}
	for to, t := range h.Targets[sandbox] {
		more, changed := increases[to]
		if !changed && t.Open == 0 {
			continue
		}
		if more.syns.N > 0 {
			t.Routed = routed[to]
		}
		var silences count
		if unanswered := t.settle(more, now.UnixNano()); overflow {
			t.Open = 0
			t.Waiting = 0
		} else if unanswered > 0 {
			silences = count{uint64(unanswered), t.LastSYN}
		}
		if slices.Contains(h.probes, probe{sandbox, to.Port()}) {
			more.resets, silences = count{}, count{}
			t.Open, t.Waiting = 0, 0
			if more.accepts.N > 1 { // one has answered the SYN probe that precedes the trace's connection
				more.accepts.N--
			}
		}
		t.noteFailures(more, silences)
		k, failed := n.outcomeKey(sandbox, to, t)
		k.Outcome = Answered
		add(k, more.accepts)
		// A health check fails until the program listens.
		toItself := k.To == k.From || k.To.Kind == Loopback
		if toItself && (t.LastAnswer >= t.LastFailure || n.starting(sandbox)) {
			continue
		}
		k.Verdict = failed
		k.Outcome = Reset
		add(k, more.resets)
		k.Outcome = Unanswered
		add(k, silences)
	}
}

func (h *History) target(sandbox model.TaskID, to netip.AddrPort) *target {
	if h.Targets[sandbox] == nil {
		h.Targets[sandbox] = map[netip.AddrPort]*target{}
	}
	if h.Targets[sandbox][to] == nil {
		h.Targets[sandbox][to] = &target{}
	}
	return h.Targets[sandbox][to]
}

// Unsettled returns the sandboxes with SYNs whose outcome a reading after the AnswerTime will show.
func (h *History) Unsettled() (out []model.TaskID) {
	for sandbox, targets := range h.Targets {
		for _, t := range targets {
			if t.Open > 0 {
				out = append(out, sandbox)
				break
			}
		}
	}
	return out
}

// expireTargets forgets the targets whose counters are idle. So the sizes of the kernel's sets bound their number.
func (h *History) expireTargets(now time.Time) {
	idle := now.Add(-IdleAfter).UnixNano()
	for sandbox, targets := range h.Targets {
		maps.DeleteFunc(targets, func(_ netip.AddrPort, t *target) bool { return t.lastUse() < idle })
		if len(targets) == 0 {
			delete(h.Targets, sandbox)
		}
	}
}

// server returns the owner of a target's address.
func (n *Names) server(to netip.AddrPort, t *target) owner {
	if to.Addr().IsLoopback() {
		return owner{Party: Party{Kind: Loopback, Name: to.Addr().String()}}
	}
	return n.peer(tally.Counter{Peer: to.Addr(), Last: time.Unix(0, t.lastUse())})
}

// outcomeKey returns the flow to a target, and the verdict with which its failed connections are counted.
func (n *Names) outcomeKey(sandbox model.TaskID, to netip.AddrPort, t *target) (k Key, failed string) {
	server := n.server(to, t)
	k = Key{From: n.Of(sandbox), To: server.Party, Protocol: "tcp", Port: to.Port(), Verdict: Accepted}
	leaves := server.ID == "" && server.Party.Kind != Loopback
	switch {
	case server.Isolated && t.Routed, server.Ingress && server.Party != k.From:
		return k, Refused
	case server.Party.Kind == Service: // no task has replaced the virtual IP
		return k, NoBackend
	case leaves && t.Blocked, t.Silences > 0 && n.refuses(server, sandbox, to.Addr().Is6()):
		return k, Refused
	}
	return k, Accepted
}

// refuses reports whether the network policy of a server drops the connections of a sandbox.
func (n *Names) refuses(server owner, sandbox model.TaskID, v6 bool) bool {
	if n.last == nil {
		return false
	}
	set := n.last.Set
	spec := set.Services[server.Service].Spec
	if !spec.HasPolicy() {
		return false
	}
	allowed := policy.Of(spec)
	for _, ep := range set.Endpoints {
		if ep.Task == sandbox && ep.Network == server.Network {
			return !allowed.Names(policy.ServiceOf(set, ep)) && !allowed.Contains(ep.Addr(v6))
		}
	}
	return false
}

// starting reports whether a task has not become healthy yet.
func (n *Names) starting(sandbox model.TaskID) bool {
	if n.last == nil {
		return false
	}
	t := n.last.Set.Tasks[sandbox]
	return !t.Standalone() && t.Status.State < model.TaskRunning
}
