package floating

import (
	"cmp"
	"crypto/ed25519"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

const tick = 10 * time.Millisecond

var fit = Fitness{Known: true, Ports: 1}

// world runs real elections and real gossip tables in virtual time. The LAN, the kernels and memberlist are models.
type world struct {
	t       *testing.T
	rnd     *rand.Rand
	now     time.Time
	hosts   []*host
	byID    map[model.NodeID]*host
	nodes   map[model.NodeID]model.Node
	keys    map[model.NodeID]ed25519.PublicKey
	address model.FloatingAddress
	// deaf is set if the LAN passes no frames, and loss is the share of those that it loses.
	deaf      bool
	loss      float64
	noManager bool
	// The LAN may drop probes or bare frames, and have no traffic but that of a client who follows announcements.
	noProbes, noBare, quiet bool
	// suppresses is set if it answers broadcast probes for the last host that has announced, and forges if all probes.
	suppresses, forges bool
	announced          *host
	queue              []func() // deliveries of the next tick
	sent               map[Kind]map[*host]int
	log                []string
	// The longest times in which no host, and more than one, has answered. none and two are the current ones.
	mostNone, mostTwo, none, two time.Duration
}

type host struct {
	id  model.NodeID
	mac model.MAC
	// Faults. A daemon that does not run has no election.
	off, cut, stopped, noLink, noGossip bool
	closing, noSession                  bool
	deadPort, hearsNothing              bool      // on the address's LAN; gossip takes another
	hungSince                           time.Time // its steps hang
	fitness                             Fitness
	budget                              Budget
	pongs                               map[model.NodeID]time.Time
	received                            uint64
	expires, muted                      time.Time // in the kernel
	memory                              *Memory
	election                            *Election
	speaker                             *gossip.Speaker
	started                             time.Time
	live                                map[model.NodeID]gossip.Liveness
	differs                             map[model.NodeID]time.Time // when memberlist will notice
	standing                            *Standing
	inbox                               []Frame
	generation                          uint64
	out                                 Output
}

func newWorld(t *testing.T, seed uint64, n int) *world {
	w := &world{
		t: t, rnd: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1e9, 0), byID: map[model.NodeID]*host{},
		nodes: map[model.NodeID]model.Node{}, keys: map[model.NodeID]ed25519.PublicKey{},
		sent: map[Kind]map[*host]int{},
	}
	w.address.ID = model.FloatingID(fmt.Sprint("address", seed))
	w.address.Spec.IPs = []netip.Addr{netip.MustParseAddr("192.0.2.100"), netip.MustParseAddr("2001:db8::100")}
	for i := range n {
		h := &host{id: model.NodeID(fmt.Sprint("n", i+1)), mac: model.MAC{2, 0, 0, 0, byte(i >> 8), byte(i)}}
		w.hosts, w.byID[h.id], w.keys[h.id] = append(w.hosts, h), h, nil
		h.fitness, h.pongs = fit, map[model.NodeID]time.Time{}
		w.setAvailability(h, model.AvailabilityActive)
	}
	for _, h := range w.hosts {
		w.start(h)
	}
	return w
}

func (w *world) setAvailability(h *host, a model.Availability) {
	w.nodes[h.id] = model.Node{ID: h.id, Spec: model.NodeSpec{Availability: a}}
	for _, h := range w.hosts {
		h.standing = nil
	}
}

func (w *world) note(format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf("%7.2f ", w.now.Sub(time.Unix(1e9, 0)).Seconds())+fmt.Sprintf(format, args...))
}

func (w *world) fatalf(format string, args ...any) {
	w.t.Helper()
	last := strings.Join(w.log[max(0, len(w.log)-40):], "\n")
	w.t.Fatalf("%s: %s\n%s", w.address.ID, fmt.Sprintf(format, args...), last)
}

// start starts the daemon of a host, and its power.
func (w *world) start(h *host) {
	h.off, h.stopped, h.closing, h.started, h.election = false, false, false, w.now, &Election{}
	if h.memory != nil {
		h.election = Resume(*h.memory)
	}
	table := gossip.NewTable(gossip.Options{
		Self: h.id, Sign: func([]byte) []byte { return nil },
		Verify: func(ed25519.PublicKey, []byte, []byte) bool { return true },
	})
	table.SetOwners(w.keys)
	h.speaker = gossip.NewSpeaker(table, w.rnd)
	if len(w.hosts) <= 16 || w.now.After(time.Unix(1e9, 0)) { // a large cluster has been running for a while
		h.speaker.Restart(gossip.Version{Epoch: 1, Start: uint64(w.now.UnixNano())})
	}
	h.live, h.differs = map[model.NodeID]gossip.Liveness{}, map[model.NodeID]time.Time{}
	h.standing, h.inbox, h.out = nil, nil, Output{}
}

func (w *world) crash(h *host) { h.election = nil }

func (w *world) powerOff(h *host) {
	h.off, h.election, h.memory, h.expires, h.muted = true, nil, nil, time.Time{}, time.Time{}
}

func (h *host) runs() bool        { return h.election != nil && !h.stopped }
func (h *host) linked() bool      { return !h.cut && !h.deadPort && !h.hearsNothing }
func (h *host) gossips() bool     { return h.runs() && !h.cut && !h.noGossip }
func (w *world) has(h *host) bool { return w.now.Before(h.expires) }

// answering returns the hosts that answer a client.
func (w *world) answering() (all []*host) {
	for _, h := range w.hosts {
		if h.linked() && w.has(h) && !w.now.Before(h.muted) {
			all = append(all, h)
		}
	}
	return all
}

func (w *world) holder() *host {
	w.t.Helper()
	all := w.answering()
	if len(all) != 1 {
		w.fatalf("%d hosts answer", len(all))
	}
	return all[0]
}

func (w *world) run(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(tick)
		due := w.queue
		w.queue = nil
		for _, deliver := range due {
			deliver()
		}
		for i, h := range w.hosts {
			if h.linked() && (!w.quiet || w.announced == h) {
				h.received++
			}
			if h.runs() {
				w.gossip(h, w.now.UnixNano()/int64(tick)+int64(i))
				w.step(h)
			}
		}
		n := len(w.answering())
		w.none += tick
		if n > 0 {
			w.none = 0
		}
		w.two += tick
		if n < 2 {
			w.two = 0
		}
		w.mostNone, w.mostTwo = max(w.mostNone, w.none), max(w.mostTwo, w.two)
	}
}

// gossip does the regular work of a member. Memberlist notices a loss after 2 to 4 s, and a return within 2 s.
func (w *world) gossip(h *host, ticks int64) {
	if ticks%500 == 0 {
		w.say(h, h.speaker.Repair())
	}
	if ticks%10 != 0 {
		return
	}
	if !h.speaker.Quiet() {
		w.say(h, h.speaker.Tick())
	}
	if len(w.hosts) > 16 && len(h.live) > 0 { // in a large cluster, it takes longer than the tests
		return
	}
	for _, o := range w.hosts {
		is, delay := gossip.Dead, 2*time.Second+time.Duration(w.rnd.IntN(2000))*time.Millisecond
		if h.gossips() && o.gossips() {
			is, delay = gossip.Alive, delay-2*time.Second
		}
		at, noticing := h.differs[o.id]
		switch {
		case o == h:
		case h.live[o.id] == is:
			delete(h.differs, o.id)
		case !noticing && len(w.hosts) <= 16:
			h.differs[o.id] = w.now.Add(delay)
		case !w.now.Before(at):
			delete(h.differs, o.id)
			h.live[o.id], h.standing = is, nil
			h.speaker.SetPeer(o.id, is == gossip.Alive)
			if is == gossip.Alive && len(w.hosts) <= 16 {
				w.say(h, h.speaker.Greet(o.id))
			}
		}
	}
}

func (w *world) say(from *host, outs []gossip.Out) {
	for _, out := range outs {
		w.queue = append(w.queue, func() {
			if to := w.byID[out.To]; from.gossips() && to.gossips() {
				replies, _ := to.speaker.Handle(out.Msg)
				w.say(to, replies)
			}
		})
	}
}

// step does the work of the agent's loop.
func (w *world) step(h *host) {
	if !h.hungSince.IsZero() {
		if w.now.Sub(h.hungSince) == Hung {
			h.out.Row = Row{}
			w.publish(h)
		}
		return
	}
	if h.standing != nil && h.generation == h.speaker.Generation() && len(h.inbox) == 0 && w.now.Before(h.out.Next) {
		return
	}
	h.generation = h.speaker.Generation()
	if h.standing == nil {
		h.standing = new(StandingOf(w.address, h.id, w.nodes, h.live))
	}
	manager := !w.noManager && !h.cut && !h.noGossip && !h.noSession
	in := Input{
		Address: w.address, Self: h.id, Standing: *h.standing, Has: w.has(h), Ready: true, Closing: h.closing,
		Manager: manager, Stored: w.noManager && h.started.After(time.Unix(1e9, 0)), NoLink: "no link",
		Rows: DecodeRows(h.speaker.Floating()[w.address.ID], h.id), Nodes: h.live, Members: w.nodes,
		Fitness: h.fitness, Pongs: h.pongs, Budget: &h.budget, Sharers: 1,
	}
	if !h.noLink {
		in.Link = Link{Index: 1, MAC: h.mac, Own: []netip.Addr{h.own()}}
	}
	if h.out.Count {
		in.Received = h.received + 1
	}
	was := h.out
	h.out, h.inbox = h.election.Step(w.now, in, h.inbox), nil
	h.memory = new(h.election.Memory())
	if !h.out.Next.After(w.now) {
		w.fatalf("%s wants its next step at once", h.id)
	}
	switch changed := !h.out.Want.Equal(was.Want); {
	case !h.out.Want.Hold:
		h.expires, h.muted = time.Time{}, time.Time{}
	case h.out.Renew || !w.has(h):
		h.expires, h.muted = w.now.Add(Lifetime), time.Time{}
	case changed:
		h.muted = time.Time{}
	}
	if !h.out.Row.Equal(was.Row) {
		w.publish(h)
	}
	for _, id := range h.out.Ping {
		if h.gossips() && w.byID[id].gossips() {
			h.pongs[id] = w.now
		}
	}
	for _, f := range h.out.Send {
		if w.sent[f.Kind] == nil {
			w.sent[f.Kind] = map[*host]int{}
		}
		w.sent[f.Kind][h]++
		w.send(h, f)
	}
}

func (w *world) publish(h *host) {
	w.note("%s has %+v", h.id, h.out.Row)
	h.speaker.Restart(gossip.Version{Epoch: 1, Start: uint64(h.started.UnixNano())})
	_ = h.speaker.SetFloating(w.address.ID, h.out.Row.Encode())
	w.say(h, h.speaker.Publish())
}

func (h *host) own() netip.Addr { return netip.AddrFrom4([4]byte{10, 0, h.mac[4], h.mac[5]}) }

// send delivers a frame to the kernels and daemons of the other hosts.
func (w *world) send(from *host, f Frame) {
	probe := !f.Bare && f.Kind != Answer && f.Kind != Announce && f.Kind != Dismiss
	if from.deadPort || probe && w.noProbes || f.Bare && w.noBare {
		return
	}
	w.queue = append(w.queue, func() {
		if f.Kind == Announce && !from.cut {
			w.announced = from
		}
		if o := w.announced; probe && o != nil && o != from && (w.forges || w.suppresses && f.To.IsZero()) {
			if from.linked() {
				from.inbox = append(from.inbox, Frame{Kind: Answer, IP: f.IP, From: o.mac})
			}
			return
		}
		for _, h := range w.hosts {
			unreached := w.deaf || from.cut || !h.linked() || h.off || h.noLink
			if h == from || !f.To.IsZero() && f.To != h.mac || unreached || w.loss > 0 && w.rnd.Float64() < w.loss {
				continue
			}
			heard := f
			h.received++
			switch {
			case f.Kind == Announce:
				heard.Kind = Answer
			case f.Kind == Dismiss && w.has(h):
				h.muted = w.now.Add(Lifetime)
			case probe && w.has(h) && !w.now.Before(h.muted):
				w.send(h, Frame{Kind: Answer, IP: f.IP, From: h.mac, To: from.mac})
			}
			if h.election != nil && h.out.Listen && f.Kind != Probe && len(h.inbox) < 256 {
				h.inbox = append(h.inbox, heard)
			}
		}
	})
}

// move requests a move from the holder.
func (w *world) move(to model.NodeID) {
	w.address.Move = model.FloatingMove{Number: w.address.Move.Number + 1, From: w.holder().id, To: to, At: w.now}
}

// others returns the hosts but some, by their rank.
func (w *world) others(but ...*host) []*host {
	all := slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return slices.Contains(but, h) })
	slices.SortFunc(all, func(a, b *host) int {
		return cmp.Compare(weight(w.address.ID, b.id), weight(w.address.ID, a.id))
	})
	return all
}

// chain returns the hosts that get an unknown segment, in their order.
func (w *world) chain() (ids []model.NodeID) {
	for h := w.holder(); h != nil; {
		if slices.Contains(ids, h.id) {
			w.fatalf("a loop in the chain %v", ids)
		}
		ids = append(ids, h.id)
		from := h
		h = nil
		for o := range maps.Values(w.byID) {
			if slices.Contains(from.out.Want.Former, o.own()) && slices.Contains(o.out.Want.From, from.mac) {
				h = o
			}
		}
	}
	return ids
}
