// Package member exchanges the gossip tables over hashicorp/memberlist, which does membership, failure detection and
// encryption. Rows are sent as user messages. gossip.Speaker decides when, and to which nodes.
package member

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

const (
	tickPeriod   = 100 * time.Millisecond
	repairPeriod = 5 * time.Second
	bindRetry    = time.Second
	// DefaultProbeInterval is the default of Config.ProbeInterval.
	DefaultProbeInterval = 500 * time.Millisecond
	// contactTimeout is the time after which a listed node counts as dead if there has been no contact. Two daemons
	// that can reach each other need less.
	contactTimeout = 5 * time.Second
)

// Config is the configuration of a member.
type Config struct {
	NodeID model.NodeID
	Name   string // for logs
	// BindAddr is the address for UDP and TCP, in the network namespace of the process.
	BindAddr netip.AddrPort
	// Advertise is the address that other nodes use. The default is BindAddr.
	Advertise netip.AddrPort
	Key       ed25519.PrivateKey // signs the rows of this node
	// ProbeInterval is the time between two probes of other members. All timeouts of the failure detection follow it.
	ProbeInterval time.Duration
	Logger        *slog.Logger
}

// Member is this node as a member of the gossip. All methods are safe for concurrent use, even before Run.
type Member struct {
	cfg   Config
	log   *slog.Logger
	start uint64 // distinguishes starts of this node within an epoch

	ready       chan struct{} // closed by the first usable settings
	changed     chan struct{}
	contact     chan struct{} // signals that there may be new peers to contact
	ticksNeeded chan struct{} // signals that the speaker needs ticks again
	pingsNeeded chan struct{} // signals that there are absent peers
	inbox       chan gossip.Message
	unreadable  chan netip.Addr // peers to ask for keys, such as senders of unreadable messages
	reliable
	keyring  *memberlist.Keyring
	listenOn func(*memberlist.Config) (memberlist.Transport, error) // replaced in tests by an in-memory network
	verify   gossip.Verifier                                        // nil, except in tests of many members
	streams  *streamSorter                                          // set by Run
	tunnel   *tunnel

	mu            sync.Mutex
	set           Settings
	keys          keySet                 // in use: those of set, or newer ones from a peer
	keysChanged   time.Time              // zero until the first keys are replaced
	list          *memberlist.Memberlist // nil until it listens
	speaker       *gossip.Speaker        // nil until the cluster is known
	tickerStopped bool
	earlyRows     map[gossip.RowKey][]byte
	peers         map[model.NodeID]PeerInfo
	listedSince   map[model.NodeID]time.Time // time at which a node was first listed
	seen          map[model.NodeID]*node
	absent        map[model.NodeID]*absence
	left          bool
	nodes         map[model.NodeID]gossip.Liveness // nil if it must be computed again
	viewGen       uint64
}

// node has the last state of a member from memberlist.
type node struct {
	member bool            // for memberlist
	alive  bool            // for the view; see absent.go
	addr   memberlist.Node // a copy of name, address and protocol versions
}

// New returns a member. It does nothing before Run, and Run waits until Configure has been called with a key.
func New(cfg Config) (*Member, error) {
	switch {
	case cfg.NodeID == "":
		return nil, fmt.Errorf("gossip: no node id given")
	case !cfg.BindAddr.IsValid():
		return nil, fmt.Errorf("gossip: no address to listen on given")
	case len(cfg.Key) != ed25519.PrivateKeySize:
		return nil, fmt.Errorf("gossip: the node's key has %d bytes instead of %d", len(cfg.Key), ed25519.PrivateKeySize)
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if !cfg.Advertise.IsValid() {
		cfg.Advertise = cfg.BindAddr
	}
	cfg.ProbeInterval = cmp.Or(cfg.ProbeInterval, DefaultProbeInterval)
	inside := &tunnel{}
	return &Member{
		cfg:         cfg,
		log:         cfg.Logger.With("component", "gossip"),
		start:       uint64(time.Now().UnixNano()),
		ready:       make(chan struct{}),
		changed:     make(chan struct{}, 1),
		contact:     make(chan struct{}, 1),
		ticksNeeded: make(chan struct{}, 1),
		pingsNeeded: make(chan struct{}, 1),
		absent:      map[model.NodeID]*absence{},
		inbox:       make(chan gossip.Message, 1024),
		unreadable:  make(chan netip.Addr, 16),
		reliable:    make(reliable, 256),
		earlyRows:   map[gossip.RowKey][]byte{},
		seen:        map[model.NodeID]*node{},
		listedSince: map[model.NodeID]time.Time{},
		listenOn:    func(c *memberlist.Config) (memberlist.Transport, error) { return newTransport(c, inside) },
		tunnel:      inside,
	}, nil
}

// Run takes part in the gossip until ctx ends. It sends no leave message, so a daemon that restarts stays a member.
// See Leave for a permanent end.
func (m *Member) Run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-m.ready:
	}
	list, err := m.listen(ctx)
	if err != nil {
		return nil // ctx has ended, because all other errors are retried
	}
	m.mu.Lock()
	m.list, m.nodes = list, nil
	for id := range m.seen { // nodes that joined before there was a speaker
		m.greet(id)
	}
	m.mu.Unlock()

	group, gctx := errgroup.WithContext(ctx)
	group.Go(func() error { return m.receive(gctx) })
	group.Go(func() error { return m.tick(gctx) })
	group.Go(func() error { return m.rejoin(gctx, list) })
	group.Go(func() error { return m.pingAbsent(gctx) })
	group.Go(func() error { return m.fetchKeys(gctx) })
	group.Go(func() error { return m.streams.run(gctx, m.serveKeys) })
	for range senders {
		group.Go(func() error { return m.sendReliably(gctx, list) })
	}
	err = group.Wait()

	m.mu.Lock()
	m.list = nil
	m.mu.Unlock()
	if e := list.Shutdown(); err == nil && e != nil {
		err = fmt.Errorf("gossip: close: %w", e)
	}
	return err
}

// Leave announces that this node leaves permanently, so that the others need not detect it. Run continues until its
// ctx ends.
func (m *Member) Leave(timeout time.Duration) error {
	m.mu.Lock()
	list := m.list
	m.left = list != nil
	m.mu.Unlock()
	if list == nil {
		return nil
	}
	if err := list.Leave(timeout); err != nil {
		return fmt.Errorf("gossip: leave: %w", err)
	}
	return nil
}

// listen opens the sockets. If the address is in use, it retries, because the previous daemon may still be ending.
func (m *Member) listen(ctx context.Context) (*memberlist.Memberlist, error) {
	for {
		list, err := m.create()
		if err == nil {
			m.log.Info("gossip listens", "addr", m.cfg.BindAddr, "advertise", m.cfg.Advertise)
			return list, nil
		}
		m.log.Error("gossip cannot listen; retrying", "addr", m.cfg.BindAddr, "err", err)
		if !wake.Sleep(ctx, bindRetry) {
			return nil, ctx.Err()
		}
	}
}

func (m *Member) tick(ctx context.Context) error {
	tick, repair := time.NewTicker(tickPeriod), time.NewTimer(pulse.In(repairPeriod))
	defer tick.Stop()
	defer repair.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.ticksNeeded:
			tick.Reset(tickPeriod)
		case <-tick.C:
			m.withSpeaker((*gossip.Speaker).Tick)
			if m.isQuiet() { // an idle node needs no ticks
				tick.Stop()
			}
		case <-repair.C:
			repair.Reset(pulse.In(repairPeriod))
			m.withSpeaker((*gossip.Speaker).Repair)
		}
	}
}

func (m *Member) receive(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case msg := <-m.inbox:
			m.withSpeaker(func(s *gossip.Speaker) []gossip.Out {
				outs, err := s.Handle(msg)
				if err != nil {
					m.log.Debug("gossip refused a part of a message", "from", msg.From, "err", err)
				}
				return outs
			})
		}
	}
}

// isQuiet reports whether no ticks are needed. If so, sendAndTick will signal when they are needed again.
func (m *Member) isQuiet() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tickerStopped = m.speaker == nil || m.speaker.Quiet()
	return m.tickerStopped
}

// withSpeaker calls step with the speaker and sends the resulting messages.
func (m *Member) withSpeaker(step func(*gossip.Speaker) []gossip.Out) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.speaker == nil {
		return
	}
	m.sendAndTick(step(m.speaker))
	m.signalRows()
}

// signalRows signals a change if the rows of the view have changed. The caller holds mu.
func (m *Member) signalRows() {
	if g := m.speaker.Generation(); g != m.viewGen {
		m.viewGen = g
		wake.Up(m.changed)
	}
}

// sendAndTick sends messages of the speaker, and restarts the ticker if it is needed. The caller holds mu.
func (m *Member) sendAndTick(outs []gossip.Out) {
	m.send(outs)
	if m.tickerStopped && !m.speaker.Quiet() {
		m.tickerStopped = false
		wake.Up(m.ticksNeeded)
	}
}

// invalidateNodes invalidates the liveness of the nodes and signals a change. The caller holds mu.
func (m *Member) invalidateNodes() {
	m.nodes = nil
	wake.Up(m.changed)
}

func (m *Member) newSpeaker(cluster model.ClusterID) *gossip.Speaker {
	sign := gossip.SignEd25519(m.cfg.Key)
	t := gossip.NewTable(gossip.Options{Cluster: cluster, Self: m.cfg.NodeID, Sign: sign, Verify: m.verify})
	return gossip.NewSpeaker(t, rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())))
}
