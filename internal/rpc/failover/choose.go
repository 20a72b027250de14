// Package failover sends a client's calls to one of several managers, and moves on when that one cannot serve.
//
// gRPC's own policies take every manager that accepts a connection for a good one, although it may be cut off from the
// others, frozen, or without a working disk. They also spread calls, but only one manager has the later pages of a list.
package failover

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// headStart is the time that the chosen manager has for a health check, before the others are asked, too.
	headStart = 500 * time.Millisecond
	// patience is the time for which the others may still answer after a manager has said that it cannot serve.
	patience = 3 * time.Second
	// searchTimeout is longer than a manager's wait for an election.
	searchTimeout = 6 * time.Second
	// servingLifetime is the time for which a passed check counts.
	servingLifetime = time.Second
	// outageLifetime is the time for which calls go out without a check if no manager has passed it.
	outageLifetime = 10 * time.Second
)

// check is the name of a service in a manager's health checks.
type check string

const (
	canRead  check = ""
	canWrite check = "swarmnet.v1.Control" // also tries the disk
)

// choice is the manager that gets the calls.
type choice struct {
	conn *grpc.ClientConn
	// left ends when another manager is chosen.
	left  context.Context
	leave context.CancelFunc
}

func choose(conn *grpc.ClientConn) choice {
	left, leave := context.WithCancel(context.Background())
	return choice{conn, left, leave}
}

// result is the outcome of the last search for a check.
type result struct {
	until   time.Time
	serving bool
}

// Managers has a connection to each manager. It is safe for concurrent use.
type Managers struct {
	conns        []*grpc.ClientConn
	isIdempotent func(method string) bool
	// recognising tells by connection whether the last health check has said that the manager recognises repeats.
	recognising sync.Map
	searches    singleflight.Group

	mu      sync.Mutex
	chosen  choice
	results map[check]result // nil until the first search has ended
}

// New returns the managers at the ends of some connections. The caller closes those. isIdempotent decides about a call
// that has reached, or would reach, a manager that is too old to recognise repeats.
func New(conns []*grpc.ClientConn, isIdempotent func(method string) bool) *Managers {
	return &Managers{conns: conns, isIdempotent: isIdempotent, chosen: choose(conns[0])}
}

func (m *Managers) recognisesRepeats(conn *grpc.ClientConn) bool {
	recognises, _ := m.recognising.Load(conn)
	return recognises == true
}

// pick returns a manager that has passed a check a moment ago. If none does, it returns one that answers, because that
// has the last known state, and explains the outage.
func (m *Managers) pick(ctx context.Context, c check) (_ choice, serving bool) {
	m.mu.Lock()
	chosen, last := m.chosen, m.results[c]
	m.mu.Unlock()
	if time.Now().Before(last.until) {
		return chosen, last.serving
	}
	return m.recheck(ctx, c)
}

// recheck is like pick, but trusts no earlier result. Concurrent callers share one search.
func (m *Managers) recheck(ctx context.Context, c check) (_ choice, serving bool) {
	select {
	case <-m.searches.DoChan(string(c), func() (any, error) { m.search(c); return nil, nil }):
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.chosen, m.results[c].serving
}

// search checks the managers, and records the choice.
func (m *Managers) search(c check) {
	m.mu.Lock()
	before, isFirst := m.chosen.conn, m.results == nil
	m.mu.Unlock()
	delay := headStart
	if isFirst { // the first in the list may be dead
		delay = 0
	}
	best, serving := m.race(before, delay, c)

	m.mu.Lock()
	defer m.mu.Unlock()
	if m.results == nil {
		m.results = map[check]result{}
	}
	if best != before && best != m.chosen.conn {
		m.chosen.leave()
		m.chosen = choose(best)
		clear(m.results)
	}
	lifetime := outageLifetime
	if serving {
		lifetime = servingLifetime
	}
	m.results[c] = result{time.Now().Add(lifetime), serving}
}

// answer is a manager's answer to a health check.
type answer struct {
	conn   *grpc.ClientConn
	status healthpb.HealthCheckResponse_ServingStatus // UNKNOWN after an error
}

// race returns the first manager that passes a check. The others start when favourite fails, or after delay.
func (m *Managers) race(favourite *grpc.ClientConn, delay time.Duration, c check) (best *grpc.ClientConn, serving bool) {
	ctx, cancel := context.WithTimeout(context.Background(), searchTimeout)
	defer cancel()
	answers := make(chan answer, len(m.conns))
	ask := func(conn *grpc.ClientConn) {
		var header metadata.MD
		req := &healthpb.HealthCheckRequest{Service: string(c)}
		r, err := healthpb.NewHealthClient(conn).Check(ctx, req, grpc.Header(&header))
		if err == nil {
			m.recognising.Store(conn, wire.RecognisesRepeats(header))
		}
		answers <- answer{conn, r.GetStatus()}
	}
	askOthers := sync.OnceFunc(func() {
		for _, conn := range m.conns {
			if conn != favourite {
				go ask(conn)
			}
		}
	})
	go ask(favourite)
	defer time.AfterFunc(delay, askOthers).Stop()

	best = favourite
	someoneAnswered := false
	for range m.conns {
		a := <-answers
		if a.status == healthpb.HealthCheckResponse_SERVING {
			return a.conn, true
		}
		askOthers()
		if a.status != healthpb.HealthCheckResponse_NOT_SERVING {
			continue
		}
		if !someoneAnswered || a.conn == favourite {
			best = a.conn
		}
		if !someoneAnswered {
			someoneAnswered = true
			defer time.AfterFunc(patience, cancel).Stop()
		}
	}
	return best, false
}
