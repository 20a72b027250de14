package floating

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

const (
	// Lifetime is the time for which the kernel keeps an address that is not renewed.
	Lifetime = 30 * time.Second
	// renewEvery is the time between two renewals. Each is announced.
	renewEvery = 10 * time.Second
	// beatEvery is the time between two heartbeats.
	beatEvery = 500 * time.Millisecond
	// silence is the time without a sign of a holder after which the first candidate asks. One heartbeat may be lost.
	silence = 2*beatEvery + 100*time.Millisecond
	// stalled is a pause between two steps after which the node's knowledge is out of date.
	stalled = 3 * beatEvery
	// reportAfter is the time for which a problem must last before it is reported.
	reportAfter = 2 * time.Second
	// failurePause is the time for which a node leaves an address to others after its kernel has refused it.
	failurePause = 5 * time.Second
)

// Link is the link on which a node would hold an address.
type Link struct {
	Index int // 0: there is none
	Name  string
	MAC   model.MAC
	Own   []netip.Addr // see Row
}

// Input is all that a node knows about an address, apart from frames.
type Input struct {
	Address model.FloatingAddress
	Self    model.NodeID
	Standing
	Link   Link
	NoLink string // why there is no link
	Has    bool   // the kernel has the addresses on the link
	Ready  bool   // the published ports are applied
	// Closing is set if the node is about to stop for good.
	Closing bool
	// Stored is set if the assignments are from disk, and Manager if there is a session.
	Stored, Manager bool
	Rows            map[model.NodeID]Row // of the other nodes
	Nodes           map[model.NodeID]gossip.Liveness
	Members         map[model.NodeID]model.Node // as in the assignments
	Fitness         Fitness
	// Pongs has the time at which each node last answered a ping. See Output.Ping.
	Pongs map[model.NodeID]time.Time
	// Received changes when the link receives packets. It is 0 unless the last Output has asked for it.
	Received uint64
	// Budget is nil if the address needs no ARP. Sharers is the number of addresses that use it.
	Budget  *Budget
	Sharers int
	HasHook bool // the node can take routed addresses
}

func (in *Input) isolated() bool { return in.Alone && !in.Manager }

func (in *Input) able() bool { return in.Admitted && in.Link.Index != 0 && in.Ready && !in.Closing }

// Memory is the part of an Election that must outlast a restart of the daemon.
type Memory struct {
	Term     uint64
	Released time.Time     `json:",omitzero"` // when the node gave the address up; zero: it carries no connections
	Move     uint64        // the Number of the last move that it has seen
	Former   [2]netip.Addr // see Want
}

// Output is the result of a step. The kernel must be changed before the frames are sent.
type Output struct {
	Want  Want
	Renew bool // the lifetime must be renewed
	Send  []Frame
	Row   Row
	// Listen is set if the node needs the frames of its link.
	Listen bool
	Count  bool           // it needs Input.Received
	Ping   []model.NodeID // by gossip
	// Unfit is the reason why the address would not stay on this node after a move.
	Unfit string
	// Problem is for the managers. Of the nodes that do not hold the address, only one or two have any.
	Problem string
	Next    time.Time // the latest time of the next step

	// The other fields are for routed addresses.
	Claim model.FloatingClaim
	// Call identifies the run of the hook that is wanted now, or is 0. Any other run must be ended.
	Call uint64
	// Unrouted is set while the kernel has the addresses only in advance of the hook's success.
	Unrouted bool
}

// Counts has the times that a node has taken an address, and the other hosts that have answered for it meanwhile.
type Counts struct{ Takeovers, Conflicts uint64 }

// Election is one node's part in choosing the holder of one address.
type Election struct {
	Counts

	mem        Memory
	remembered bool // mem is from an earlier daemon
	begun      time.Time
	stepped    time.Time
	link       Link // the last one that there was
	held       *holder
	candidate  candidate
	moves      moves
	// heardAny is set once a frame has arrived. Until then the LAN may be one that passes none.
	heardAny   bool
	deadSince  map[model.NodeID]time.Time // of nodes with a row
	formerSeen time.Time                  // when a row last had mem.Former
	failure    string
	failedAt   time.Time
	send       []Frame
	ping       []model.NodeID
	received   uint64 // see Input
	receivedAt time.Time
}

// Resume returns an election that continues that of an earlier daemon. The zero value begins a new one.
func Resume(m Memory) *Election { return &Election{mem: m, remembered: true} }

// Memory returns the data for Resume.
func (e *Election) Memory() Memory { return e.mem }

// Step takes the frames that have arrived since the last step. It must be called whenever the input has changed.
func (e *Election) Step(now time.Time, in Input, heard []Frame) Output {
	e.send, e.ping = nil, nil
	in.Fitness.NoSession = !in.Manager
	if e.stepped.IsZero() {
		e.begin(now, &in)
	} else if e.held != nil && !in.Has && Stalled(e.stepped, now) {
		e.release(now, &in) // the lifetime has ended, so another node may have the address
	}
	fresh := e.held == nil || !Stalled(e.stepped, now)
	e.stepped = now
	if in.Link.Index != e.link.Index || in.Link.MAC != e.link.MAC {
		e.release(now, &in)
	}
	if in.Link.Index != 0 {
		e.link = in.Link
	}
	e.followMove(now, &in)
	e.noteDead(now, &in)
	e.noteReceived(now, &in)
	e.followOffers(now, &in)
	for _, f := range heard {
		if f.Probing && fresh {
			in.Budget.overhear(now)
		}
		e.heardAny = true
		if e.held != nil {
			e.hearAsHolder(now, &in, f)
		} else {
			e.hearAsCandidate(now, &in, f)
		}
	}
	if e.held == nil {
		e.invite(now, &in)
		e.claim(now, &in)
		e.endAbstention(now, &in)
		e.stand(now, &in)
	}
	var out Output
	if e.held != nil {
		out.Renew = e.hold(now, &in)
	}
	if now.Sub(e.mem.Released) >= HandoverFor {
		e.mem.Released = time.Time{}
	}
	out.Row, out.Want, out.Send = e.row(now, &in), e.want(now, &in), e.send
	out.Listen = e.held != nil || in.Admitted && in.Link.Index != 0
	out.Count, out.Ping = out.Listen && e.doubts(now), e.ping
	if e.held != nil {
		out.Problem, out.Next = e.held.problem(now), e.held.next()
	} else {
		out.Problem, out.Next = e.candidateProblem(now, &in), e.candidate.next(now, out.Count)
		out.Unfit = in.handicap()
		if e.deaf(now) {
			out.Unfit = cmp.Or(e.linkProblem(now, &in), out.Unfit)
		}
	}
	return out
}

// Stalled reports whether the time between two steps of a holder is so long that the kernel must be read again.
func Stalled(last, now time.Time) bool { return now.Sub(last) > stalled }

// begin adopts an address that the kernel has.
func (e *Election) begin(now time.Time, in *Input) {
	e.begun, e.link, e.formerSeen = now, in.Link, now.Add(-time.Nanosecond)
	if !e.remembered {
		e.mem.Move = in.Address.Move.Number
	}
	e.candidate.askAt = now.Add(in.stagger())
	if in.Stored { // the address may have been removed while the node was off
		e.candidate.askAt = e.candidate.askAt.Add(storedDelay)
	}
	if in.Has {
		e.held = &holder{since: now, rivals: map[model.MAC]*rival{}}
		e.mem.Term, e.mem.Released = max(e.mem.Term, 1), time.Time{}
	}
}

// Fail gives the address up because the kernel refuses it. A step must follow.
func (e *Election) Fail(now time.Time, why string) {
	e.held, e.failure, e.failedAt = nil, why, now
	e.candidate = candidate{askAt: now.Add(failurePause)}
}

func (e *Election) release(now time.Time, in *Input) {
	if e.held != nil {
		e.held, e.mem.Released = nil, now
		e.candidate = candidate{}
		e.candidate.wait(now, in)
	}
}

func (e *Election) row(now time.Time, in *Input) Row {
	r := Row{Term: e.mem.Term, MAC: e.link.MAC, Own: e.link.Own}
	switch {
	case e.held != nil && e.held.offering:
		r.State, r.To = Offering, e.held.offerTo
	case e.held != nil:
		r.State = Holding
	case !e.mem.Released.IsZero() && e.link.Index != 0:
		r.State = Released
	case e.candidate.claims:
		r = Row{MAC: e.link.MAC}
	default:
		return Row{}
	}
	if e.held != nil || e.candidate.claims {
		r.Claims, r.Contact, r.Fitness = e.candidate.claims, e.contact(now), in.Fitness
	}
	return r
}

// emit sends a frame about the first IP address, and emitEach one about each.
func (e *Election) emit(in *Input, f Frame) {
	f.IP, f.From = in.Address.Spec.IPs[0], e.link.MAC
	e.send = append(e.send, f)
}

func (e *Election) emitEach(in *Input, f Frame) {
	for _, ip := range in.Address.Spec.IPs {
		f.IP, f.From = ip, e.link.MAC
		if !slices.Contains(e.send, f) {
			e.send = append(e.send, f)
		}
	}
}

// liveHolder reports whether gossip has a holder that is alive, and whose row passes a test.
func (in *Input) liveHolder(test func(model.NodeID, Row) bool) bool {
	for id, r := range in.Rows {
		if r.State == Holding && in.Nodes[id] == gossip.Alive && test(id, r) {
			return true
		}
	}
	return false
}

func anyRow(model.NodeID, Row) bool { return true }

// termOf returns the term of the node with a MAC, or 0 if no row has it.
func (in *Input) termOf(mac model.MAC) (term uint64) {
	for _, r := range in.Rows {
		if r.MAC == mac {
			term = max(term, r.Term)
		}
	}
	return term
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
