package daemon

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/internal/auth/audit"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/metrics"
)

// auditPositionFile is the file in the data directory that holds the last revision written to the audit log.
const auditPositionFile = "audit-position"

// openAudit opens the audit log. It returns nil if none is configured.
func (c Config) openAudit() (*audit.Log, error) {
	if c.AuditLog == "" {
		return nil, nil
	}
	l, err := audit.Open(audit.Config{
		Target: c.AuditLog, Node: c.Hostname, PositionFile: filepath.Join(c.DataDir, auditPositionFile), Logger: c.Logger,
	})
	if err != nil {
		return nil, fmt.Errorf("--audit-log %q: %w", c.AuditLog, err)
	}
	return l, nil
}

// auditCalls returns rpcauth.Guard.Audit for the servers of the node's API.
func (d *daemon) auditCalls() func(rpcauth.Call) { return d.audit.NodeCalls(d.containerName) }

// containerName returns the name of a container or task of this node, or "".
func (d *daemon) containerName(ref string) string {
	d.mu.Lock()
	a := d.agent
	d.mu.Unlock()
	if a == nil {
		return ""
	}
	sb, _ := (&localServer{d: d}).findSandbox(a, ref) // the call itself reports the error
	return sb.Spec.Name
}

// auditFindings returns the state of the audit log for doctor.
func (d *daemon) auditFindings() []doctor.Finding {
	if d.audit == nil {
		return nil
	}
	f := doctor.Finding{Check: "audit-log", Verdict: doctor.OK, Found: "written to " + d.cfg.AuditLog}
	if err := d.audit.Err(); err != nil {
		f.Verdict, f.Found = doctor.Wrong, "the audit log cannot be written: "+err.Error()
		f.Cure = "fix that error without restarting the daemon, " +
			"which holds the unwritten records in memory until a write succeeds"
	}
	return []doctor.Finding{f}
}

func (d *daemon) collectAudit(s *metrics.Scrape) {
	s.AddBool(metrics.AuditLogFailing, d.audit != nil && d.audit.Err() != nil)
}

// updateState applies a caller's operation to the node's own networks and sandboxes, as one step of the store. The
// resulting events name the caller.
func (s *localServer) updateState(ctx context.Context, f func(local.State) (local.State, error)) (local.State, error) {
	return s.d.local.StepFrom(rpcauth.Peer(ctx).From, f)
}
