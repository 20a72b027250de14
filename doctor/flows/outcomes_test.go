package flows

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/overlay/tally"
)

// Replies take less than the AnswerTime, or never come. Whenever the counters are read, no answered connection counts
// as unanswered, and in the end all others do.
func TestUnansweredConnectionsAreCountedExactly(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var to target
		var unread handshakes
		var replies []int64 // their times
		var lost, counted int64
		now := int64(time.Hour)
		read := func() {
			var later []int64
			for _, at := range replies {
				if at <= now {
					unread.accepts.N++
				} else {
					later = append(later, at)
				}
			}
			replies = later
			counted += to.settle(unread, now)
			unread = handshakes{}
			if counted > lost {
				t.Fatalf("%d are unanswered, but only %d were lost", counted, lost)
			}
		}
		moment := rapid.SampledFrom([]int64{int64(AnswerTime) - 1, int64(AnswerTime) / 2, int64(AnswerTime) / 10, 0})
		send := func() { unread.syns = count{unread.syns.N + 1, now} }
		t.Repeat(map[string]func(*rapid.T){
			"wait":     func(t *rapid.T) { now += moment.Draw(t, "pause") },
			"read":     func(*rapid.T) { read() },
			"lost":     func(*rapid.T) { send(); lost++ },
			"answered": func(t *rapid.T) { send(); replies = append(replies, now+moment.Draw(t, "round trip")) },
		})
		now += int64(AnswerTime)
		read()
		if counted != lost {
			t.Fatalf("%d are unanswered, want %d", counted, lost)
		}
	})
}

// handshakes returns the counters for connections that have all got one kind of reply.
func (n *node) handshakes(addr string, reply tally.Place, total int) (out []tally.Counter) {
	to := netip.MustParseAddrPort(addr)
	for _, place := range []tally.Place{tally.SentSYN, reply} {
		out = append(out, tally.Counter{
			ID: fmt.Sprint(to, place, reply), Place: place, Peer: to.Addr(), Protocol: "tcp", Port: to.Port(),
			Count: uint64(total), Last: n.now,
		})
	}
	return out
}

func (n *node) fails(want string) {
	n.Helper()
	var got []string
	for _, f := range n.Failing("db", n.names, n.now) {
		got = append(got, fmt.Sprint(f.GetAddr(), " ", f.GetResets()))
	}
	if strings.Join(got, ", ") != want {
		n.Errorf("failing: %q, want %q", got, want)
	}
}

func TestADestinationFailsUntilItAnswersOrIsLeftAlone(t *testing.T) {
	const web = "10.0.1.3:80"
	n := newNode(t)
	n.read(n.handshakes(web, tally.GotReset, 2)...)
	n.fails("")
	n.read(n.handshakes(web, tally.GotReset, 5)...)
	n.fails(web + " 5")
	n.pass(time.Second)
	n.read(n.handshakes(web, tally.GotAccept, 1)...)
	n.fails("")
	n.pass(time.Second)
	n.read(n.handshakes(web, tally.GotReset, 9)...)
	n.fails(web + " 4")

	n.pass(failingFor)
	done := n.Probing("db", netip.MustParseAddrPort(web).Port())
	n.read(n.handshakes(web, tally.GotReset, 10)...)
	done()
	n.pass(time.Second)
	n.fails("")
}

func TestTheSYNProbeOfATraceIsNoAnsweredConnection(t *testing.T) {
	n := newNode(t)
	defer n.Probing("db", 80)()
	var answered uint64
	n.readOutcomes("db", n.handshakes("10.0.1.3:80", tally.GotAccept, 2), n.names, n.now, func(_ Key, c count) { answered += c.N })
	if answered != 1 {
		t.Errorf("%d connections are answered, want 1", answered)
	}
}

func TestAFallbackToIPv4IsNoFailure(t *testing.T) {
	for v6, v4 := range map[string]string{"[::1]:80": "127.0.0.1:80", "[2001:db8::1]:80": "192.0.2.1:80"} {
		n := newNode(t)
		n.read(n.handshakes(v6, tally.GotReset, 5)...)
		n.fails(v6 + " 5")
		n.read(n.handshakes(v4, tally.GotAccept, 5)...)
		n.fails("")
	}
}

func TestTheAddressOfAnEndedTaskFailsOnlyIfClientsKeepIt(t *testing.T) {
	const web = "10.0.1.3:80"
	n := newNode(t)
	n.assign("", n.now)
	n.read(n.handshakes(web, tally.GotReset, 5)...)
	n.fails("")
	n.pass(2 * staleAfter)
	n.read(n.handshakes(web, tally.GotReset, 6)...)
	n.fails(web + " 6")
}

func TestScansTakeBoundedMemory(t *testing.T) {
	const portsPerRound = 1500 // the kernel has room for further ones when these are idle
	n := newNode(t)
	lookups := Lookups{}
	for round := range 20 {
		var list []tally.Counter
		for i := range portsPerRound {
			port := 1 + round*portsPerRound + i
			list = append(list, n.handshakes(fmt.Sprint("10.0.1.3:", port), tally.GotReset, 1)...)
			lookups.Note("db", fmt.Sprint("host", port), false, n.now)
		}
		n.read(append(list, lookups.Take("db", n.now)...)...)
		n.fails("")
		n.pass(IdleAfter/2 + time.Second)
	}
	targets, names := len(n.Targets["db"]), len(lookups["db"])
	if targets > 2*portsPerRound || len(n.Outcomes) > maxFlows+1 || names > maxNames+1 {
		t.Errorf("%d targets, %d outcomes and %d names", targets, len(n.Outcomes), names)
	}
}

func TestAnUnresolvedURLShowsNoPassword(t *testing.T) {
	lookups, now := Lookups{}, time.Unix(1e9, 0)
	lookups.Note("web", `app:secret\@db`, false, now)
	if got := lookups.Take("web", now); len(got) != 1 || got[0].Name != "***@db" {
		t.Errorf("%+v", got)
	}
}

func TestAReplyThatIsReadBeforeItsSYNLeavesNothingUnanswered(t *testing.T) {
	const now = int64(time.Hour)
	var to target
	unanswered := to.settle(handshakes{resets: count{1, now}}, now)
	unanswered += to.settle(handshakes{syns: count{1, now}}, now+int64(AnswerTime))
	if unanswered != 0 {
		t.Errorf("%d are unanswered", unanswered)
	}
}
