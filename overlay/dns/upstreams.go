package dns

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	mdns "github.com/miekg/dns"
)

// Upstreams need not agree: the first may be the only one that knows the names of its LAN. So, as on the host, the
// next is only asked if the one before it has failed or has had its time.
//
// An upstream is silent if it has let that time pass without a response to any query. It is still asked, so that its
// return is noticed, but the next is asked at once, too. The next one's denial of a name waits a moment for it.
const (
	maxUpstreams = 3
	denialDelay  = 500 * time.Millisecond
	maxOfSilent  = 16 // queries at a time
)

// forwarder queries a set of upstreams. It caches the responses of the first, and remembers which are silent.
type forwarder struct {
	dial       Dial
	now        func() time.Time
	cache      *cache
	unanswered atomic.Int64 // queries since the last valid response

	mu     sync.Mutex
	states map[netip.AddrPort]*upstreamState
}

type upstreamState struct {
	silent    atomic.Bool
	responses atomic.Uint64
	ofSilent  atomic.Int32 // open queries that were sent while it was silent
}

func newForwarder(dial Dial, now func() time.Time, cached int) *forwarder {
	return &forwarder{dial: dial, now: now, cache: newCache(cached), states: map[netip.AddrPort]*upstreamState{}}
}

func (f *forwarder) stateOf(addr netip.AddrPort) *upstreamState {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.states[addr] == nil {
		f.states[addr] = new(upstreamState)
	}
	return f.states[addr]
}

// usable removes our own address, and returns the first few upstreams.
func usable(upstreams []netip.AddrPort) []netip.AddrPort {
	upstreams = slices.DeleteFunc(slices.Clone(upstreams), func(u netip.AddrPort) bool {
		return !u.IsValid() || u.Addr().Unmap() == Address
	})
	return upstreams[:min(len(upstreams), maxUpstreams)]
}

// valid reports whether a response ends the search. After any other, the next upstream is asked.
func valid(reply *mdns.Msg) bool {
	return reply != nil && (reply.Rcode == mdns.RcodeSuccess || reply.Rcode == mdns.RcodeNameError)
}

// outcome is the end of the query to one upstream. reply is nil without a response.
type outcome struct {
	from  int
	reply *mdns.Msg
}

// lookup is one query on its way through the upstreams.
type lookup struct {
	*forwarder
	background func(func(context.Context))
	query      *mdns.Msg
	upstreams  []netip.AddrPort
	results    chan outcome
	open       [maxUpstreams]bool // the upstream was asked, and may still respond
}

// ask returns a valid response, or nil.
func (f *forwarder) ask(ctx context.Context, background func(func(context.Context)), q *mdns.Msg,
	upstreams []netip.AddrPort) *mdns.Msg {
	if reply := f.cache.get(q, f.now()); reply != nil {
		return reply
	}
	l := lookup{
		forwarder: f, background: background, query: upstreamQuery(q), upstreams: usable(upstreams),
		results: make(chan outcome, maxUpstreams), // no sender blocks
	}
	if len(l.upstreams) == 0 {
		return nil
	}
	f.unanswered.Add(1)
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	r := l.inOrder(ctx)
	if r.reply == nil {
		return nil
	}
	if r.reply.Rcode == mdns.RcodeNameError {
		r = l.awaitEarlier(ctx, r)
	}
	f.unanswered.Store(0)
	if r.from == 0 { // another upstream's response must not outlast the failure of the first
		f.cache.put(q, r.reply, f.now())
	}
	return r.reply
}

// inOrder asks one upstream after the other, and returns the first valid response. Each upstream but the last has two
// thirds of the time that is left.
func (l *lookup) inOrder(ctx context.Context) outcome {
	deadline, _ := ctx.Deadline()
	for i, addr := range l.upstreams {
		state, last := l.stateOf(addr), i == len(l.upstreams)-1
		silent, responses := state.silent.Load() && !last, state.responses.Load()
		l.send(i, state, silent)
		if silent {
			continue
		}
		patience := time.Until(deadline)
		if !last {
			patience = patience * 2 / 3
		}
		r := l.await(ctx, patience, func() bool { return l.open[i] })
		if r.reply != nil || ctx.Err() != nil {
			return r
		}
		if state.responses.Load() == responses { // otherwise only this name is slow
			state.silent.Store(true)
		}
	}
	return l.await(ctx, time.Until(deadline), func() bool { return slices.Contains(l.open[:], true) })
}

// awaitEarlier returns the response of an earlier upstream instead of a denial, if it comes soon.
func (l *lookup) awaitEarlier(ctx context.Context, denial outcome) outcome {
	earlier := func() bool { return slices.Contains(l.open[:denial.from], true) }
	if r := l.await(ctx, denialDelay, earlier); r.reply != nil && r.from < denial.from {
		return r
	}
	return denial
}

// await returns the next valid response, as long as a condition holds and at most for some time.
func (l *lookup) await(ctx context.Context, limit time.Duration, while func() bool) outcome {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for while() {
		select {
		case <-ctx.Done():
			return outcome{}
		case <-timer.C:
			return outcome{}
		case r := <-l.results:
			l.open[r.from] = false
			if valid(r.reply) {
				return r
			}
		}
	}
	return outcome{}
}

// send asks an upstream. The query goes on after the lookup, because a late response shows that the upstream lives.
func (l *lookup) send(i int, state *upstreamState, silent bool) {
	if silent && state.ofSilent.Add(1) > maxOfSilent {
		state.ofSilent.Add(-1)
		return
	}
	l.open[i] = true
	l.background(func(ctx context.Context) {
		if silent {
			defer state.ofSilent.Add(-1)
		}
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		reply, err := exchange(ctx, l.dial, l.upstreams[i], l.query)
		if err == nil {
			state.responses.Add(1)
			state.silent.Store(false)
		}
		l.results <- outcome{i, reply}
	})
}
