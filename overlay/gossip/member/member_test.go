package member

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// memberlist's Shutdown does not wait for pending probes. They end within two seconds.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

// testLog writes to the log of a test until the test ends, because a pending probe may still log after that.
type testLog struct {
	mu  sync.Mutex
	out io.Writer
}

func (l *testLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.out.Write(p)
}

func (l *testLog) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.out = io.Discard
}

// world is a cluster of members.
type world struct {
	t     *testing.T
	infos []PeerInfo
	keys  []ed25519.PrivateKey
	nodes []*running
	log   *testLog
	net   *network // nil: members use sockets on loopback addresses
	// prepare, if set, changes a member before it runs.
	prepare func(i int, m *Member)
}

type running struct {
	*Member
	stop context.CancelFunc
	done chan error
}

var key1 = model.GossipKey{ID: 1, Key: bytes.Repeat([]byte{1}, 32)}
var key2 = model.GossipKey{ID: 2, Key: bytes.Repeat([]byte{2}, 32)}

// virtually runs a test with n members in memory and in virtual time.
func virtually(t *testing.T, n int, test func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // until memberlist's last probes have ended
		test(t, newWorld(t, n, &network{ports: map[string]*port{}, redial: 5 * time.Millisecond}))
	})
}

func newWorld(t *testing.T, n int, net *network) *world {
	t.Helper()
	w := &world{t: t, nodes: make([]*running, n), log: &testLog{out: t.Output()}, net: net}
	t.Cleanup(w.log.end)
	for i := range n {
		pub, key, err := ed25519.GenerateKey(nil)
		if err != nil {
			t.Fatal(err)
		}
		w.keys = append(w.keys, key)
		addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, byte(2 + i/250), byte(1 + i%250)}), 7946)
		if net == nil {
			addr = freePort(t, fmt.Sprintf("127.0.0.%d", i+1))
		}
		id := fmt.Sprintf("node%d", i)
		if n > 10 { // as long as real ones, since their traffic is measured
			id = fmt.Sprintf("node%021d", i)
		}
		w.infos = append(w.infos, PeerInfo{NodeID: model.NodeID(id), GossipAddr: addr, PubKey: pub})
	}
	t.Cleanup(func() {
		for i := range w.nodes {
			w.kill(i)
		}
	})
	return w
}

// freePort returns an address with a port that is free for TCP and UDP.
func freePort(t *testing.T, ip string) netip.AddrPort {
	t.Helper()
	for range 20 {
		l, err := net.Listen("tcp", ip+":0")
		if err != nil {
			t.Fatal(err)
		}
		addr := l.Addr().String()
		u, err := net.ListenPacket("udp", addr)
		l.Close()
		if err == nil {
			u.Close()
			return netip.MustParseAddrPort(addr)
		}
	}
	t.Fatal("no port is free for both TCP and UDP")
	return netip.AddrPort{}
}

func (w *world) settings(epoch uint64, keys ...model.GossipKey) Settings {
	return Settings{ClusterID: "cluster", Epoch: epoch, Keys: keys, Peers: w.infos}
}

// boot starts a node without settings.
func (w *world) boot(i int) *running {
	w.t.Helper()
	m, err := New(Config{NodeID: w.infos[i].NodeID, BindAddr: w.infos[i].GossipAddr, Key: w.keys[i], Logger: slog.New(slog.NewTextHandler(w.log, nil)).With("at", i)})
	if err != nil {
		w.t.Fatal(err)
	}
	if w.net != nil {
		m.listenOn = w.net.listen
	}
	if w.prepare != nil {
		w.prepare(i, m)
	}
	ctx, stop := context.WithCancel(context.Background())
	r := &running{Member: m, stop: stop, done: make(chan error, 1)}
	go func() { r.done <- m.Run(ctx) }()
	w.nodes[i] = r
	return r
}

func (w *world) up(i int, s Settings) *running {
	w.t.Helper()
	r := w.boot(i)
	if err := r.Configure(s); err != nil {
		w.t.Fatal(err)
	}
	return r
}

// kill stops a node without a leave message.
func (w *world) kill(i int) {
	if r := w.nodes[i]; r != nil {
		r.stop()
		if err := <-r.done; err != nil {
			w.t.Errorf("node %d: %v", i, err)
		}
		w.nodes[i] = nil
	}
}

// eventually waits for a condition and returns the time that it took. The limit applies to virtual time only, because
// real time depends on the load of the machine.
func (w *world) eventually(what string, limit time.Duration, ok func() bool) time.Duration {
	w.t.Helper()
	if w.net == nil {
		limit = testwait.Limit
	}
	began := time.Now()
	for !ok() {
		if time.Since(began) > limit {
			for i, n := range w.nodes {
				if n != nil {
					w.t.Logf("node %d sees %v", i, n.View())
				}
			}
			w.t.Fatalf("not within %v: %s", limit, what)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(began)
}

// all reports whether the condition is true on every running node.
func (w *world) all(ok func(i int, v gossip.View) bool) bool {
	for i, n := range w.nodes {
		if n != nil && !ok(i, n.View()) {
			return false
		}
	}
	return true
}

func (w *world) whole() bool {
	return w.all(func(_ int, v gossip.View) bool {
		for j := range w.nodes {
			if v.Nodes[w.infos[j].NodeID] != gossip.Alive {
				return false
			}
		}
		return true
	})
}

func (w *world) rowIs(ep model.EndpointID, want gossip.EndpointState) func() bool {
	return func() bool {
		return w.all(func(_ int, v gossip.View) bool { return v.Endpoints[ep].State == want })
	}
}

func TestRowsAndADeath(t *testing.T) {
	virtually(t, 5, rowsAndADeath)
}

func TestSockets(t *testing.T) {
	rowsAndADeath(t, newWorld(t, 5, nil))
}

func rowsAndADeath(t *testing.T, w *world) {
	for i := range 5 {
		w.boot(i).SetEndpoint("net", model.EndpointID(fmt.Sprint("early", i)), gossip.EndpointUp) // before the member has settings
		if err := w.nodes[i].Configure(w.settings(1, key1)); err != nil {
			t.Fatal(err)
		}
	}
	t.Log("formed after", w.eventually("all are alive", 10*time.Second, w.whole))
	for i := range 5 {
		w.eventually("rows from before the start", 10*time.Second, w.rowIs(model.EndpointID(fmt.Sprint("early", i)), gossip.EndpointUp))
	}
	for len(w.nodes[3].Changed()) > 0 {
		<-w.nodes[3].Changed()
	}
	w.nodes[0].SetEndpoint("net", "ep", gossip.EndpointReady)
	t.Log("a row spread after", w.eventually("the row is everywhere", 10*time.Second, w.rowIs("ep", gossip.EndpointReady)))
	select {
	case <-w.nodes[3].Changed():
	case <-time.After(testwait.Limit):
		t.Error("a changed view was not announced")
	}
	w.nodes[0].DeleteEndpoint("net", "ep")
	w.eventually("the row is deleted everywhere", 10*time.Second, w.rowIs("ep", gossip.EndpointUnknown))

	w.kill(4)
	dead := func(i int, v gossip.View) bool {
		return v.Nodes["node4"] == gossip.Dead && v.Nodes["node1"] == gossip.Alive
	}
	took := w.eventually("the death is known to all", 10*time.Second, func() bool { return w.all(dead) })
	t.Log("death known after", took)

	w.nodes[0].SetEndpoint("net", "ep", gossip.EndpointDraining) // while node4 is off
	r := w.up(4, w.settings(2, key1))
	r.SetEndpoint("net", "reborn", gossip.EndpointReady)
	t.Log("alive again after", w.eventually("the dead one is back", 5*time.Second, w.whole))
	w.eventually("it has what it missed", 5*time.Second, w.rowIs("ep", gossip.EndpointDraining))
	w.eventually("its new rows are everywhere", 5*time.Second, w.rowIs("reborn", gossip.EndpointReady))
	w.eventually("its old rows are gone", 5*time.Second, w.rowIs("early4", gossip.EndpointUnknown))
}

// A daemon starts on a node without a connection, and never contacts the other nodes. After a while they count as
// dead.
func TestWhoIsNeverMetIsDead(t *testing.T) {
	virtually(t, 3, func(t *testing.T, w *world) {
		for i := range 2 {
			w.up(i, w.settings(1, key1))
		}
		w.eventually("one is met, the other is as good as dead", 15*time.Second, func() bool {
			v := w.nodes[0].View()
			return v.Nodes["node1"] == gossip.Alive && v.Nodes["node2"] == gossip.Dead
		})
		w.up(2, w.settings(1, key1))
		w.eventually("it is alive once it is met", 10*time.Second, w.whole)
	})
}

func TestThreeNodesNoticeAPowerCut(t *testing.T) {
	virtually(t, 3, func(t *testing.T, w *world) {
		for i := range 3 {
			w.up(i, w.settings(1, key1))
		}
		w.eventually("all are alive", 10*time.Second, w.whole)
		w.kill(2)
		t.Log("death known after", w.eventually("the death is known to both: about 3 s are wanted", 10*time.Second, func() bool {
			return w.all(func(_ int, v gossip.View) bool { return v.Nodes["node2"] == gossip.Dead })
		}))
	})
}

func TestAWrongKeyIsRefusedAndKeysChangeWhileRunning(t *testing.T) {
	virtually(t, 4, func(t *testing.T, w *world) {
		for i := range 3 {
			w.up(i, w.settings(1, key1))
		}
		thief := w.up(3, w.settings(1, model.GossipKey{ID: 1, Key: key2.Key})) // neither key is the newer one
		thief.SetEndpoint("net", "forged", gossip.EndpointReady)
		trio := func() bool {
			return w.all(func(i int, v gossip.View) bool {
				return i == 3 || v.Nodes["node0"] == gossip.Alive && v.Nodes["node1"] == gossip.Alive && v.Nodes["node2"] == gossip.Alive
			})
		}
		w.eventually("those with the key are alive", 10*time.Second, trio)
		w.nodes[0].SetEndpoint("net", "secret", gossip.EndpointReady)
		w.eventually("those with the key have the row", 5*time.Second, func() bool {
			return w.all(func(i int, v gossip.View) bool { return i == 3 || v.Endpoints["secret"].State == gossip.EndpointReady })
		})
		for i, n := range w.nodes {
			v := n.View()
			if _, ok := v.Endpoints["forged"]; ok && i != 3 || v.Endpoints["secret"].State == gossip.EndpointReady && i == 3 {
				t.Errorf("node %d holds what the wrong key should hide: %v", i, v.Endpoints)
			}
			if v.Nodes["node3"] == gossip.Alive && i != 3 {
				t.Errorf("node %d let one with a wrong key in", i)
			}
		}
		// add, use and remove keys, like the managers, one node after the other
		for _, keys := range [][]model.GossipKey{{key1, key2}, {key2, key1}, {key2}} {
			for i := range 3 {
				if err := w.nodes[i].Configure(w.settings(1, keys...)); err != nil {
					t.Fatal(err)
				}
			}
		}
		w.eventually("the fourth has the key now", 10*time.Second, w.whole)
		w.eventually("and the rows", 10*time.Second, w.rowIs("secret", gossip.EndpointReady))
	})
}

func TestStrangersAreKeptOut(t *testing.T) {
	virtually(t, 3, func(t *testing.T, w *world) {
		s := w.settings(1, key1)
		s.Peers = w.infos[:2]
		w.up(0, s)
		w.up(1, s)
		w.up(2, w.settings(1, key1)).SetEndpoint("net", "stranger", gossip.EndpointReady) // it has the key, but the managers have removed it
		w.eventually("the two are alive", 10*time.Second, func() bool {
			return w.nodes[0].View().Nodes["node1"] == gossip.Alive && w.nodes[1].View().Nodes["node0"] == gossip.Alive
		})
		w.eventually("the stranger has seen the others", 10*time.Second, func() bool { return w.nodes[2].View().Nodes["node0"] == gossip.Alive })
		for i := range 2 {
			v := w.nodes[i].View()
			if _, ok := v.Nodes["node2"]; ok {
				t.Errorf("node %d takes a stranger for a member", i)
			}
			if _, ok := v.Endpoints["stranger"]; ok {
				t.Errorf("node %d took a stranger's row in", i)
			}
		}
		for i := range 2 {
			if err := w.nodes[i].Configure(w.settings(1, key1)); err != nil {
				t.Fatal(err)
			}
		}
		w.eventually("no stranger any more", 10*time.Second, w.whole)
		w.eventually("its rows count now", 10*time.Second, w.rowIs("stranger", gossip.EndpointReady))
	})
}

func TestLeaveIsKnownAtOnce(t *testing.T) {
	virtually(t, 3, func(t *testing.T, w *world) {
		for i := range 3 {
			w.up(i, w.settings(1, key1))
		}
		w.eventually("all are alive", 10*time.Second, w.whole)
		if err := w.nodes[2].Leave(2 * time.Second); err != nil {
			t.Fatal(err)
		}
		// The node still responds, so the others can only know from its leave message that it is gone.
		w.eventually("the leave is known", 10*time.Second, func() bool {
			return w.nodes[0].View().Nodes["node2"] == gossip.Dead && w.nodes[1].View().Nodes["node2"] == gossip.Dead
		})
		w.kill(2)
		w.up(2, w.settings(2, key1))
		w.eventually("it may come back", 5*time.Second, w.whole)
	})
}

func TestBadSettingsLeaveTheOldOnes(t *testing.T) {
	virtually(t, 1, func(t *testing.T, w *world) {
		r := w.up(0, w.settings(1, key1))
		if err := r.Configure(w.settings(1, model.GossipKey{ID: 9, Key: []byte("short")})); err == nil {
			t.Error("a key of five octets was accepted")
		}
		s := w.settings(1, key1)
		s.ClusterID = "another"
		if err := r.Configure(s); err == nil {
			t.Error("a member changed its cluster")
		}
		for len(r.Changed()) > 0 {
			<-r.Changed()
		}
		if err := r.Configure(w.settings(1, key1)); err != nil || len(r.Changed()) > 0 {
			t.Errorf("the same settings once more: %v, and %d changes", err, len(r.Changed()))
		}
		if n := len(r.keyring.GetKeys()); n != 1 {
			t.Errorf("%d keys are in force", n)
		}
	})
}
