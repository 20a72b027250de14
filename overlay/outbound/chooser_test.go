package outbound

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/model"
)

// world is the view of one outbound-only node. The first three peers are relays.
type world struct {
	Chooser
	in     Input
	broken map[[2]netip.Addr]bool // links from this node, or from a relay
	delay  int                    // steps until an answer arrives
	due    map[int][]netip.Addr   // the answers of each step
}

func newWorld(peers int) *world {
	w := &world{broken: map[[2]netip.Addr]bool{}, due: map[int][]netip.Addr{}}
	w.in = Input{Now: time.Unix(0, 0), Have: NewRoutes(), Sightings: map[Sighting]netip.AddrPort{}}
	for i := range peers + 1 {
		at := func(net byte) netip.AddrPort {
			return netip.AddrPortFrom(netip.AddrFrom4([4]byte{net, 76, byte(i >> 8), byte(i)}), 51820)
		}
		n := Node{Addr: at(240).Addr(), Endpoint: at(10), Relay: i < 3, OutboundOnly: i >= 3}
		if n.OutboundOnly {
			w.in.Sightings[Sighting{w.in.Peers[0].Addr, n.Addr}] = at(198)
		}
		w.in.Self = n
		if i < peers {
			w.in.Peers, w.in.Have.Endpoints[n.Addr] = append(w.in.Peers, n), netip.AddrPort{}
		}
	}
	return w
}

func (w *world) works(via, to netip.Addr) bool {
	return via.IsValid() && !w.broken[[2]netip.Addr{w.in.Self.Addr, via}] && !w.broken[[2]netip.Addr{via, to}]
}

// run returns the number of changes, and that of the last step's probes.
func (w *world) run(d time.Duration) (changed, probed int) {
	for range d / Tick {
		w.in.Now = w.in.Now.Add(Tick)
		changes, probes := w.Step(w.in)
		w.in.Have.Port = cmp.Or(changes.Port, w.in.Have.Port)
		maps.Copy(w.in.Have.Via, changes.Via)
		maps.Copy(w.in.Have.Endpoints, changes.Endpoints)
		changed, probed = changed+len(changes.Via)+len(changes.Endpoints), len(probes)
		for _, to := range probes {
			via, steered := w.in.Have.Via[to]
			if !steered {
				via = Routed(to)
			}
			if w.works(via, to) {
				w.due[w.steps+w.delay] = append(w.due[w.steps+w.delay], to)
			}
		}
		for _, from := range w.due[w.steps] {
			w.Answered(from, time.Duration(w.delay)*Tick)
		}
		delete(w.due, w.steps)
	}
	return changed, probed
}

func TestTheBestWorkingPathIsChosen(t *testing.T) {
	for _, seed := range seeds.Take(t, 200) {
		w, r := newWorld(6), rand.New(rand.NewPCG(seed, 1))
		for range 30 {
			link := [2]netip.Addr{w.in.Self.Addr, w.in.Peers[r.IntN(6)].Addr}
			if r.IntN(2) == 0 {
				link = [2]netip.Addr{w.in.Peers[r.IntN(3)].Addr, w.in.Peers[3+r.IntN(3)].Addr}
			}
			w.broken[link] = !w.broken[link]
			if r.IntN(5) == 0 {
				w.Chooser = Chooser{} // the daemon restarts
			}
			w.run(14 * Tick)
			for _, p := range w.in.Peers[3:] {
				want := model.PathUnreachable
				for _, relay := range w.in.Peers[:3] {
					if w.works(relay.Addr, p.Addr) {
						want = model.PathRelayed
					}
				}
				kind, via := w.Path(p.Addr)
				if w.works(p.Addr, p.Addr) {
					want = kind
					if via != p.Addr {
						want = model.PathDirect
					}
				}
				if kind != want || via.IsValid() && (via != w.in.Have.Via[p.Addr] || !w.works(via, p.Addr)) {
					t.Fatalf("seed %d: %s is %s via %s, want %s; broken: %v", seed, p.Addr, kind, via, want, w.broken)
				}
			}
		}
	}
}

func TestWorkingPathsCostLittle(t *testing.T) {
	w := newWorld(1000)
	w.run(time.Minute)
	w.Chooser = Chooser{}
	if changed, probed := w.run(time.Minute); changed > 0 || probed > perTick+3 {
		t.Errorf("after a restart: %d changes, and %d probes in a step", changed, probed)
	}
}

func TestPunchingPauses(t *testing.T) {
	w := newWorld(4)
	peer := w.in.Peers[3].Addr
	w.broken[[2]netip.Addr{w.in.Self.Addr, peer}] = true
	for i, d := range []time.Duration{punchFor / 2, punchEvery / 2, punchEvery / 2, punchFor} {
		w.run(d)
		if w.in.Have.Endpoints[peer].IsValid() != (i%2 == 0) {
			t.Errorf("phase %d has the endpoint %s", i, w.in.Have.Endpoints[peer])
		}
	}
}

func TestOnlyNeighboursAreOnTheLAN(t *testing.T) {
	for ends, want := range map[[2]string]model.PathKind{
		{"192.168.1.10:1", "192.168.1.11:1"}:       model.PathLAN,
		{"192.168.1.10:1", "203.0.113.7:1"}:        model.PathDirect,
		{"[2001:db8:1::1]:1", "[2001:db8:1::2]:1"}: model.PathLAN,
		{"[2001:db8:1::1]:1", "[2001:db8:2::2]:1"}: model.PathDirect,
	} {
		w := newWorld(4)
		peer := &w.in.Peers[3]
		w.in.Self.Endpoint, peer.Endpoint = netip.MustParseAddrPort(ends[0]), netip.MustParseAddrPort(ends[1])
		clear(w.in.Sightings)
		w.run(time.Minute)
		if got, _ := w.Path(peer.Addr); got != want {
			t.Errorf("%s: %s, want %s", ends, got, want)
		}
	}
}

func TestAnIdleNodeProbesSeldomAndNoticesAFault(t *testing.T) {
	w := newWorld(6)
	w.in.Idle = true
	w.run(time.Minute)
	probed := 0
	for range 60 {
		_, n := w.run(Tick)
		probed += n
	}
	if probed > 60/idleTicks {
		t.Errorf("%d probes in 60 steps", probed)
	}
	peer := w.in.Peers[4].Addr
	for _, want := range []model.PathKind{model.PathRelayed, model.PathDirect} {
		w.broken[[2]netip.Addr{w.in.Self.Addr, peer}] = want == model.PathRelayed
		w.run(time.Minute)
		if got, _ := w.Path(peer); got != want {
			t.Errorf("the path is %s, want %s", got, want)
		}
	}
}

func TestASlowPathGetsNoNewSessions(t *testing.T) {
	for _, idle := range []bool{false, true} {
		w := newWorld(4)
		w.in.Idle = idle
		w.in.Self.RoundTrip = model.MaxRoundTrip
		w.in.Have.Via[w.in.Peers[3].Addr] = w.in.Peers[3].Addr
		w.delay = int(model.MaxRoundTrip / Tick)
		if changed, _ := w.run(5 * time.Minute); changed > 0 {
			t.Errorf("idle: %v: %d changes", idle, changed)
		}
	}
}

func TestAStuckNodeTriesSparePortsAndReturns(t *testing.T) {
	w := newWorld(3)
	w.in.Connected = true
	w.in.Peers[0].Ready = true
	w.in.Have.Port = w.in.Self.Endpoint.Port()
	link := [2]netip.Addr{w.in.Self.Addr, w.in.Peers[0].Addr}
	w.broken[link] = true
	ports := map[uint16]bool{}
	for range 5 * time.Minute / Tick {
		w.run(Tick)
		ports[w.in.Have.Port] = true
	}
	if len(ports) < 3 || len(ports) > 7 {
		t.Errorf("it has used the ports %v", ports)
	}
	w.broken[link] = false
	w.run(spareFor + time.Minute)
	if w.in.Have.Port != w.in.Self.Endpoint.Port() {
		t.Errorf("it stays on port %d", w.in.Have.Port)
	}
}
