package dns

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Dial connects to an upstream, in the network namespace from which the upstream is reached.
type Dial func(ctx context.Context, network, addr string) (net.Conn, error)

// Config is the configuration of a server.
type Config struct {
	// Upstreams returns the host's name servers. It is called for each query that is forwarded to them.
	Upstreams func() []netip.AddrPort
	Dial      Dial             // connects to the host's name servers; nil: in the namespace of the process
	Clock     func() time.Time // nil: time.Now
	Logger    *slog.Logger
	// IsHostAddr reports whether the host has an address. It may be nil, and need not know the loopback addresses.
	IsHostAddr func(netip.Addr) bool
	// BehindStub returns the servers in ResolvedFile. It may be nil.
	BehindStub func() []netip.AddrPort
	// Looked is called after each lookup of a name that is not the cluster's. It may be nil, and must not block.
	Looked func(sandbox, name string, resolved bool)
}

// Client is a sandbox with the sockets of its resolver. The server closes them.
type Client struct {
	ID       string
	Networks []model.NetworkID // in order of preference
	// Deployment is the stack or project whose names come first. See dnsnames.Deployment.
	Deployment string
	UDP        net.PacketConn
	TCP        net.Listener
	// Upstreams are the sandbox's own name servers, which replace the host's. They are reached by Dial, from within
	// the sandbox.
	Upstreams []netip.AddrPort
	Dial      Dial
	// Search are the domains in which the server looks for unknown names without a dot. See SearchDomains.
	Search []string
	// Appended are the domains that the sandbox's programs append to a name without records. See AppendedDomains.
	Appended []string
	// Egress decides who asks the host's name servers. From inside, they are reached by Dial, too.
	Egress Egress
	// Uncached means that the responses of Upstreams are not cached.
	Uncached bool
	// Checked is the task of the sandbox, if a command checks its health. See Records.Own.
	Checked model.TaskID
	// OnlyTask is the task of the sandbox, if the names of its service mean that task. See Records.Self and
	// Server.SetOnlyTask.
	OnlyTask model.TaskID
	// Links are aliases that only this sandbox resolves, as NAME:ALIAS.
	Links []string
}

// Stats counts queries since the server's start.
type Stats struct {
	Local     uint64 // answered from the records
	Forwarded uint64
	Failed    uint64 // forwarded without a valid response
	Refused   uint64 // refused because a sandbox had too many in flight; see Server.Refused
	Malformed uint64
}

// Server is the resolver of all sandboxes of a node.
type Server struct {
	cfg     Config
	host    *forwarder
	records atomic.Pointer[Records]
	stats   struct{ local, forwarded, failed, refused, malformed atomic.Uint64 }

	ctx    context.Context // ends with Run, and all goroutines with it
	cancel context.CancelFunc

	mu        sync.Mutex
	sandboxes map[string]*sandbox
}

// NewServer returns a server without names and sandboxes. Attach works at once. Run detaches all sandboxes when it
// ends.
func NewServer(cfg Config) *Server {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Clock == nil {
		cfg.Clock = time.Now
	}
	if cfg.Dial == nil {
		cfg.Dial = (&net.Dialer{}).DialContext
	}
	if cfg.Upstreams == nil {
		cfg.Upstreams = func() []netip.AddrPort { return nil }
	}
	if cfg.IsHostAddr == nil {
		cfg.IsHostAddr = func(netip.Addr) bool { return false }
	}
	if cfg.BehindStub == nil {
		cfg.BehindStub = func() []netip.AddrPort { return nil }
	}
	s := &Server{cfg: cfg, host: newForwarder(cfg.Dial, cfg.Clock, 4096), sandboxes: map[string]*sandbox{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.records.Store(&Records{})
	return s
}

// Update replaces the names.
func (s *Server) Update(r *Records) { s.records.Store(r) }

// Attach starts the resolver of a sandbox. If a sandbox with the same id is attached, it is detached first.
func (s *Server) Attach(sb Client) error {
	if sb.ID == "" || sb.UDP == nil {
		return fmt.Errorf("dns: sandbox %q: an id and a packet socket are needed", sb.ID)
	}
	c := newSandbox(s, sb)
	s.mu.Lock()
	if s.ctx.Err() != nil {
		s.mu.Unlock()
		c.close()
		return fmt.Errorf("dns: sandbox %q: the server has ended", sb.ID)
	}
	old := s.sandboxes[sb.ID]
	s.sandboxes[sb.ID] = c
	c.start()
	s.mu.Unlock()
	if old != nil {
		old.close()
	}
	return nil
}

// Reconfigure changes the networks and the egress of an attached sandbox. If the sandbox is not attached, it does
// nothing.
func (s *Server) Reconfigure(id string, networks []model.NetworkID, egress Egress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.sandboxes[id]; c != nil {
		c.attached.Store(&attachedNetworks{networks: networks, egress: egress})
	}
}

// SetOnlyTask changes Client.OnlyTask of a sandbox. If the sandbox is not attached, it does nothing.
func (s *Server) SetOnlyTask(id string, task model.TaskID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.sandboxes[id]; c != nil {
		c.onlyTask.Store(&task)
	}
}

// Detach stops the resolver of a sandbox and closes its sockets. It returns when all goroutines have ended.
func (s *Server) Detach(id string) {
	s.mu.Lock()
	c := s.sandboxes[id]
	delete(s.sandboxes, id)
	s.mu.Unlock()
	if c != nil {
		c.close()
	}
}

// Run waits until ctx ends, and then detaches all sandboxes.
func (s *Server) Run(ctx context.Context) error {
	<-ctx.Done()
	s.mu.Lock()
	s.cancel()
	all := s.sandboxes
	s.sandboxes = map[string]*sandbox{}
	s.mu.Unlock()
	for _, c := range all {
		c.close()
	}
	return nil
}

// Refused returns the number of queries that were too many in flight, for each sandbox that has any.
func (s *Server) Refused() map[string]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[string]uint64{}
	for id, c := range s.sandboxes {
		if n := c.refused.Load(); n > 0 {
			out[id] = n
		}
	}
	return out
}

// Stats returns the current counts.
func (s *Server) Stats() Stats {
	return Stats{
		Local: s.stats.local.Load(), Forwarded: s.stats.forwarded.Load(), Failed: s.stats.failed.Load(),
		Refused: s.stats.refused.Load(), Malformed: s.stats.malformed.Load(),
	}
}
