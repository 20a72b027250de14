package pathmtu

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/util/inet"
	"github.com/swarmnet/swarmnet/model"
)

// wayOf simulates a path with a given MTU, and counts the rounds and packets of a search.
type wayOf struct{ carries, rounds, packets int }

func (w *wayOf) answered(sizes []int) (got int, err error) {
	w.rounds++
	for _, s := range sizes {
		w.packets++
		if s <= w.carries {
			got = max(got, s)
		}
	}
	return got, nil
}

func TestSearchFindsWhatArrives(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		most := rapid.IntRange(Least, 9000).Draw(t, "most")
		w := &wayOf{carries: rapid.IntRange(Least, 9500).Draw(t, "carries")}
		want := min(most, w.carries)
		got, err := Search(most, 0, w.answered)
		if err != nil || got != want {
			t.Fatalf("found %d, want %d: %v", got, want, err)
		}
		if w.rounds > 5 {
			t.Fatalf("%d rounds", w.rounds)
		}
		// Later, one round suffices to confirm the MTU, or to notice that the path accepts all sizes again.
		for _, carries := range []int{w.carries, most} {
			again := &wayOf{carries: carries}
			if got, err := Search(most, want, again.answered); err != nil || got != min(most, carries) || again.rounds > 1 || again.packets > 3 {
				t.Fatalf("with %d known and %d carried: %d after %+v: %v", want, carries, got, again, err)
			}
		}
	})
}

func TestSearchOfAWayThatGotWorse(t *testing.T) {
	w := &wayOf{carries: 1300}
	if got, err := Search(1500, 1400, w.answered); err != nil || got != 1300 {
		t.Errorf("found %d: %v", got, err)
	}
}

func TestSearchOfASilentWay(t *testing.T) {
	w := &wayOf{}
	if got, err := Search(1500, 1400, w.answered); !errors.Is(err, ErrSilent) || got != 0 || w.rounds != 1 {
		t.Errorf("found %d after %+v: %v", got, w, err)
	}
	broken := errors.New("no socket")
	if _, err := Search(1500, 0, func([]int) (int, error) { return 0, broken }); !errors.Is(err, broken) {
		t.Errorf("a failure: %v", err)
	}
	// If the replies stop during the search, there is no result.
	w = &wayOf{carries: 1300}
	if _, err := Search(1500, 0, func(sizes []int) (int, error) {
		if w.rounds > 0 {
			return 0, nil
		}
		return w.answered(sizes)
	}); !errors.Is(err, ErrSilent) {
		t.Errorf("silent from then on: %v", err)
	}
	if got, err := Search(500, 0, w.answered); err != nil || got != 500 {
		t.Errorf("a route that takes less than is ever searched for: %d %v", got, err)
	}
}

func TestTable(t *testing.T) {
	a, b := Peer{Node: "a", VTEP: netip.MustParseAddr("192.0.2.1")}, Peer{Node: "b", VTEP: netip.MustParseAddr("192.0.2.2")}
	peers, now := []Peer{a, b}, time.Unix(1000, 0)
	var table Table
	due := func(want ...Peer) {
		t.Helper()
		if got := table.Due(peers, now); !slices.Equal(got, want) {
			t.Errorf("due are %v, want %v", got, want)
		}
	}
	least := func(want int) {
		t.Helper()
		if got := table.MTU(peers); got != want {
			t.Errorf("the least is %d, want %d", got, want)
		}
	}
	due(a, b)
	least(0)
	table.Note(a, 1500, now)
	due(b)
	least(1500)
	table.Note(b, 1300, now)
	due()
	least(1300)
	if got := table.Last(b, now); got != 1300 {
		t.Errorf("the last size is %d", got)
	}
	now = now.Add(CheckEvery)
	due(a, b)
	table.Note(b, 0, now) // no reply: the previous result stays
	due(a)
	least(1300)
	now = now.Add(RaiseEvery)
	if got := table.Last(b, now); got != 0 {
		t.Errorf("the last size is %d after %v: it is to be searched anew", got, RaiseEvery)
	}
	table.Note(b, 1300, now)
	if got := table.Last(b, now); got != 1300 {
		t.Errorf("found anew the last size is %d", got)
	}
	peers[1].VTEP = netip.MustParseAddr("192.0.2.9") // another path
	due(a, peers[1])
	least(1500)
	peers = peers[:1]
	least(1500)
	if len(table.ways) != 1 {
		t.Errorf("a node that is gone is remembered: %v", table.ways)
	}
}

// Among 1,000 peers, the work is bounded at any time, and the least size follows the paths.
func TestTableOfManyPeers(t *testing.T) {
	var peers []Peer
	for i := range 1000 {
		peers = append(peers, Peer{Node: model.NodeID(fmt.Sprint(i))})
	}
	var table Table
	now := time.Unix(1000, 0)
	run := func(d time.Duration, size func(Peer) int, least int) (checks, searches int) {
		t.Helper()
		for end := now.Add(d); now.Before(end); now = now.Add(2 * time.Second) {
			due := table.Due(peers, now)
			checks += len(due)
			if len(due) > mostUrgent+2 {
				t.Fatalf("%d paths are due at once", len(due))
			}
			for _, p := range due {
				if table.Last(p, now) == 0 {
					searches++
				}
				table.Note(p, size(p), now)
			}
		}
		if got := table.MTU(peers); got != least {
			t.Fatalf("the least is %d, want %d", got, least)
		}
		return checks, searches
	}
	all := func(size int) func(Peer) int { return func(Peer) int { return size } }
	run(70*time.Second, all(1400), 1400)
	now = now.Add(RaiseEvery)
	if checks, searches := run(RaiseEvery, all(1400), 1400); checks > few*int(RaiseEvery/CheckEvery) || searches > few {
		t.Errorf("%d checks and %d full searches in %v", checks, searches, RaiseEvery)
	}
	run(80*time.Second, all(1500), 1500) // this node's link has become wider
	table.Recheck("500")
	run(time.Second, func(p Peer) int { return map[bool]int{true: 1300, false: 1500}[p.Node == "500"] }, 1300)
	run(CheckEvery*3/2+2*time.Second, all(1500), 1500)
}

func TestPeers(t *testing.T) {
	node := func(id model.NodeID, vtep, ingress string) model.Node {
		n := model.Node{ID: id}
		n.Description.VTEP, _ = netip.ParseAddr(vtep)
		if p, err := netip.ParsePrefix(ingress); err == nil {
			n.Ingress = []netip.Prefix{p}
		}
		return n
	}
	set := model.EmptyAssignmentSet()
	for _, n := range []model.Node{
		node("me", "192.0.2.1", "10.0.0.1/24"), node("far", "192.0.2.3", "10.0.0.3/24"), node("also", "192.0.2.2", "10.0.0.2/24"),
		node("six", "2001:db8::1", "10.0.0.4/24"), node("new", "", "10.0.0.5/24"), node("no-ingress", "192.0.2.6", ""),
	} {
		set.Nodes[n.ID] = n
	}
	set.Self = "me"
	var got []model.NodeID
	for _, p := range Peers(set) {
		got = append(got, p.Node)
	}
	if !slices.Equal(got, []model.NodeID{"also", "far"}) {
		t.Errorf("peers are %v", got)
	}
	set.Self = "no-ingress"
	if got := Peers(set); got != nil {
		t.Errorf("peers of a node without an ingress address: %v", got)
	}
}

// The packet has the requested size with its VXLAN headers, and valid checksums.
func TestEcho(t *testing.T) {
	four := Peer{VTEP: netip.MustParseAddr("192.0.2.1"), MAC: model.MAC{2, 1}, Addr: netip.MustParseAddr("10.0.0.1")}
	six := Peer{VTEP: netip.MustParseAddr("2001:db8::1"), MAC: model.MAC{2, 2}, Addr: netip.MustParseAddr("10.0.0.2")}
	for _, c := range []struct {
		to    Peer
		outer int
	}{{four, 28}, {six, 48}} {
		for _, size := range []int{Least, 1399, 1500, 9000} {
			b := Echo(4096, four, c.to, size, 0x1234, 7)
			if len(b)+c.outer != size {
				t.Fatalf("a packet of %d has a payload of %d", size, len(b))
			}
			ip := b[vxlanHeader+etherHeader:]
			if inet.Checksum(ip[:ipHeader]) != 0 || inet.Checksum(ip[ipHeader:]) != 0 {
				t.Errorf("size %d: the checksums of IP and ICMP leave %#x and %#x", size, inet.Checksum(ip[:ipHeader]), inet.Checksum(ip[ipHeader:]))
			}
			reply := slices.Clone(ip[ipHeader:])
			reply[0] = 0
			if id, seq, ok := EchoReply(reply); id != 0x1234 || seq != 7 || !ok {
				t.Errorf("read back: %#x %d %v", id, seq, ok)
			}
		}
	}
	if _, _, ok := EchoReply([]byte{8, 0, 0, 0, 0, 0, 0, 0}); ok {
		t.Error("a request is taken for a reply")
	}
}
