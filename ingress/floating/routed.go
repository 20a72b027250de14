package floating

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// routedLifetime outlasts the managers' wait for a stopped daemon. A stale address attracts no clients.
	routedLifetime = 10 * time.Minute
	// A hook that has succeeded is repeated, because the call of a former holder may reach the provider late.
	firstRepeat = 10 * time.Second
	repeatEvery = time.Minute
	// toleratedFailures is the number of repeats in a row that may fail, because a move would break connections.
	toleratedFailures = 2
	// failureMemory is the time after a failure for which a node is the last choice.
	failureMemory = 5 * time.Minute
	// routedLinger is the time for which a former holder serves the packets that are still on their way to it.
	routedLinger = time.Second
	// routedTick is the longest time between two steps.
	routedTick = time.Second
)

// NoHook is the reason why a node without a hook takes no routed address.
const NoHook = "its daemon has no floating-hook"

// ErrNoGrant ends a call that the managers have not confirmed. It is no fault of the hook.
var ErrNoGrant = errors.New("the managers do not confirm the grant")

// Routed is one node's part in holding a routed address. It sends no frames, and has no row.
//
// Each candidate reports a claim, and the managers grant the address to one. That node adds the address to its link,
// and calls its hook. Any node that has the address keeps it until the hook of another has succeeded, because the
// provider may still route it there.
type Routed struct {
	Counts

	begun    bool
	warmAt   time.Time           // from then on, a daemon that has adopted the address knows its fitness
	grant    model.FloatingGrant // the last one seen, without Done
	onLink   bool
	serves   bool // a hook has succeeded since the address came onto the link
	done     bool // one has under this grant
	renewAt  time.Time
	leaveAt  time.Time
	strength map[uint32]time.Time // when the node last had each
	ratedAt  time.Time            // when that record began

	calls, call uint64 // see Output.Call
	callAt      time.Time
	failures    int // in a row
	failure     string
	failedAt    time.Time
}

// Memory returns nothing, because the managers and the kernel keep all state.
func (r *Routed) Memory() Memory { return Memory{} }

// Step must be called whenever the input has changed, and after Called and Fail.
func (r *Routed) Step(now time.Time, in Input, _ []Frame) Output {
	g := in.Address.Grant
	granted := g.Node == in.Self
	r.followGrant(now, &in)
	if now.Sub(r.failedAt) >= failureMemory {
		r.forgetFailures()
	}
	mayCall := granted && in.HasHook && in.Link.Index != 0 && !in.Stored && !in.Closing
	switch {
	case !mayCall:
		r.call = 0
	case r.call == 0 && in.Manager && !now.Before(r.callAt):
		r.calls++
		r.call = r.calls
	}
	r.followLink(now, &in)

	out := Output{Call: r.call, Unrouted: !r.serves, Next: now.Add(routedTick), Unfit: r.obstacle(now, &in)}
	if r.onLink {
		out.Want = Want{IPs: in.Address.Spec.IPs, Link: in.Link.Index, Hold: true, Routed: true}
		out.Renew = !now.Before(r.renewAt)
	}
	if out.Renew {
		r.renewAt = now.Add(repeatEvery)
	}
	out.Claim = r.claim(now, &in, out.Unfit == "")
	if candidate := in.HasHook && in.Admitted; candidate {
		out.Problem = r.failure
	}
	if granted {
		out.Problem = cmp.Or(out.Unfit, r.failure)
	}
	return out
}

func (r *Routed) followGrant(now time.Time, in *Input) {
	g := in.Address.Grant
	if g.Number != r.grant.Number || g.Node != r.grant.Node {
		r.grant = model.FloatingGrant{Number: g.Number, Node: g.Node}
		r.done = false
		r.call = 0
		r.callAt = r.retryAt()
	}
	if r.begun {
		return
	}
	r.begun = true
	r.strength = map[uint32]time.Time{}
	granted := g.Node == in.Self
	r.done = granted && g.Done && in.Has
	r.onLink = in.Has
	r.serves = r.done || (in.Has && !granted)
	if r.done {
		r.warmAt = now.Add(warmUp)
	}
}

// followLink decides whether the link has the addresses.
func (r *Routed) followLink(now time.Time, in *Input) {
	g := in.Address.Grant
	granted := g.Node == in.Self
	if replaced := g.Done && !granted; !replaced {
		r.leaveAt = time.Time{}
	} else if r.leaveAt.IsZero() {
		r.leaveAt = now.Add(routedLinger)
	}
	left := !r.leaveAt.IsZero() && !now.Before(r.leaveAt)
	switch {
	case in.Link.Index == 0 || left:
		r.release()
	case granted && !now.Before(r.retryAt()): // also after a boot without managers
		r.onLink = true
	}
}

func (r *Routed) release() {
	r.onLink = false
	r.serves = false
	r.done = false
	r.callAt = r.retryAt()
}

// obstacle returns why the node makes no claim, or "".
func (r *Routed) obstacle(now time.Time, in *Input) string {
	switch {
	case !in.HasHook:
		return NoHook
	case in.Link.Index == 0:
		return in.NoLink
	case in.Closing:
		return "it is shutting down"
	case !in.MayKeep:
		return "it is drained or does not meet the constraints"
	case r.failing() && now.Before(r.retryAt()):
		return r.failure
	}
	return ""
}

func (r *Routed) claim(now time.Time, in *Input, able bool) model.FloatingClaim {
	c := model.FloatingClaim{Grant: r.grant.Number, Done: r.done}
	granted := r.grant.Node == in.Self
	rated := in.Fitness.Known && !now.Before(r.warmAt)
	switch {
	case !able:
	case !rated && granted: // a claim without a number makes the managers wait
		return model.FloatingClaim{Strength: model.WeakestClaim}
	case !rated:
	case r.failing():
		c.Strength = model.WeakestClaim
	default:
		c.Strength = r.settled(now, in.Fitness, granted)
	}
	return c
}

// settled returns the best recent strength of the node with the grant, and the worst of any other. So a change that all
// nodes notice at about the same time moves nothing.
func (r *Routed) settled(now time.Time, f Fitness, granted bool) uint32 {
	maps.DeleteFunc(r.strength, func(_ uint32, at time.Time) bool { return now.Sub(at) >= settle+routedTick })
	if len(r.strength) == 0 {
		r.ratedAt = now
	}
	r.strength[f.strength()] = now
	if !granted && now.Sub(r.ratedAt) < settle {
		return model.WeakestClaim
	}
	recent := slices.Collect(maps.Keys(r.strength))
	if granted && !f.Leaving {
		return slices.Max(recent)
	}
	return slices.Min(recent)
}

// strength returns a number that orders nodes as exceeds does. Nodes of different versions must agree on it.
func (f Fitness) strength() uint32 {
	const noPorts, faultBits = 1 << 20, 8
	return uint32(noPorts+f.Ports)<<faultBits - uint32(f.Faults)
}

// Called takes the result of the run of the hook that Output.Call has asked for.
func (r *Routed) Called(now time.Time, call uint64, err error) {
	if call != r.call {
		return
	}
	r.call = 0
	switch {
	case errors.Is(err, ErrNoGrant):
		r.callAt = now.Add(routedTick)
	case err != nil:
		r.noteFailure(now, err.Error())
	default:
		r.forgetFailures()
		r.callAt = now.Add(repeatEvery)
		if !r.done {
			r.callAt = now.Add(firstRepeat)
		}
		if !r.serves {
			r.Takeovers++
		}
		r.done = true
		r.serves = true
	}
}

// Fail gives the address up because the kernel refuses it.
func (r *Routed) Fail(now time.Time, why string) {
	r.call = 0
	r.noteFailure(now, why)
	r.release()
}

func (r *Routed) noteFailure(now time.Time, why string) {
	r.failures++
	r.failure = why
	r.failedAt = now
	r.callAt = r.retryAt()
}

func (r *Routed) forgetFailures() {
	r.failures = 0
	r.failure = ""
}

func (r *Routed) failing() bool {
	if r.done {
		return r.failures > toleratedFailures
	}
	return r.failures > 0
}

// retryAt returns the end of the pause after a failure, which doubles up to a minute.
func (r *Routed) retryAt() time.Time {
	if r.failures == 0 {
		return time.Time{}
	}
	return r.failedAt.Add(min(failurePause<<min(r.failures-1, 4), repeatEvery))
}
