package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"time"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/internal/rpc/readonly"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
)

// DefaultMetricsAddr is the default of --metrics-addr.
const DefaultMetricsAddr = "127.0.0.1:9747"

// listenMetrics opens the listener for metrics, or returns nil if there is to be none. If the default address is not
// available, the daemon runs without metrics, because the user has not asked for them.
func (c Config) listenMetrics() (net.Listener, error) {
	l, err := listenHTTP("--metrics-addr", c.MetricsAddr)
	if err != nil && c.MetricsAddr == DefaultMetricsAddr {
		c.Logger.Warn("running without metrics", "err", err)
		return nil, nil
	}
	return l, err
}

// serveMetrics serves /metrics, /healthz and /readyz until ctx ends.
func (d *daemon) serveMetrics(ctx context.Context, l net.Listener) error {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics.Handler(d.collectMetrics, d.log))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := d.readiness(); err != nil {
			http.Error(w, status.Convert(err).Message(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	s := &http.Server{
		Handler:     readonly.Handler(mux, d.log),
		ReadTimeout: 10 * time.Second, WriteTimeout: time.Minute, IdleTimeout: 5 * time.Minute,
		ErrorLog: slog.NewLogLogger(d.log.Handler(), slog.LevelWarn),
	}
	defer context.AfterFunc(ctx, func() { s.Close() })()
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("cannot serve metrics: %w", err)
	}
	return nil
}

// memberAndAgent returns the current member and agent. Each may be nil.
func (d *daemon) memberAndAgent() (*member, *agent.Agent) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.member, d.agent
}

// readiness returns nil if the node does all the work of its role, or else the reason.
func (d *daemon) readiness() error {
	m, a := d.memberAndAgent()
	if a == nil {
		return errors.New("this node's agent is not running yet")
	}
	if m != nil && m.id.Role() == model.RoleManager {
		mgr, err := d.manager()
		if err != nil {
			return err
		}
		if mgr.Raft().Leader == 0 {
			return errors.New("this manager has no quorum")
		}
	}
	return a.Ready()
}

// collectMetrics returns the metrics of one scrape. If a collector panics, the others still run.
func (d *daemon) collectMetrics() *metrics.Scrape {
	s := new(metrics.Scrape)
	collectSafely := func(collector func(*metrics.Scrape)) { panics.Collect(d.log, "metrics", func() { collector(s) }) }
	s.Add(metrics.BuildInfo, 1, version.Version, runtime.Version())
	collectSafely(d.collectAudit)
	m, a := d.memberAndAgent()
	if a != nil {
		collectSafely(a.Collect)
		collectSafely(a.CollectPaths)
		collectSafely(func(s *metrics.Scrape) { collectContainers(s, a) })
	}
	var node, cluster, role string
	if m != nil {
		collectSafely(func(s *metrics.Scrape) {
			node, cluster, role = string(m.id.NodeID()), string(m.id.ClusterID()), m.id.Role().String()
			m.collectMetrics(s)
		})
	}
	s.Add(metrics.NodeInfo, 1, node, cluster, d.cfg.Hostname, role, d.balancing.String())
	s.Add(metrics.PanicsRecovered, float64(panics.Count()))
	return s
}

func (m *member) collectMetrics(s *metrics.Scrape) {
	addCertificate := func(which string, issued, expiry time.Time) {
		s.Add(metrics.CertificateStart, float64(issued.Unix()), which)
		s.Add(metrics.CertificateExpiry, float64(expiry.Unix()), which)
	}
	addCertificate("node", m.id.Issued(), m.id.Expiry())
	issued, expiry := m.id.RootValidity()
	addCertificate("root", issued, expiry)
	switch mgr := m.manager.Load(); {
	case mgr != nil && m.managerError() == nil:
		mgr.Collect(s)
	case m.id.Role() == model.RoleManager: // alerts must see a manager that does not run
		s.AddBool(metrics.RaftIsLeader, false)
		s.AddBool(metrics.RaftHasQuorum, false)
	}
}
