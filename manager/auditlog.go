package manager

import (
	"context"
	"strings"

	"github.com/swarmnet/swarmnet/internal/auth/audit"
	"github.com/swarmnet/swarmnet/manager/state"
)

// writeAuditLog adds the cluster's changes to the audit log until ctx ends. It continues where the log has ended.
func (m *Manager) writeAuditLog(ctx context.Context, log *audit.Log) {
	select {
	case <-ctx.Done():
		return
	case <-m.ready:
	}
	c, _ := m.View().Cluster()
	at := log.Position()
	if at.Cluster != string(c.ID) || at.Epoch != c.Epoch {
		at = audit.Position{Cluster: string(c.ID), Epoch: c.Epoch}
	}
	for {
		over := ctx.Err() != nil
		events, upTo, more, err := m.Changes(at.Revision)
		if err != nil {
			retained := m.Retained()
			log.Add(audit.Gap("changes in the revisions %d to %d may be missing: see the logs of the other managers",
				at.Revision+1, retained))
			at.Revision = retained
			continue
		}
		for _, e := range events {
			if audited(e) {
				log.Add(auditRecord(e))
			}
		}
		at.Revision = upTo
		log.SetPosition(at)
		if over {
			return
		}
		select {
		case <-ctx.Done():
		case <-more:
		}
	}
}

// audited reports whether an event belongs into the audit log. Tasks, allocations and states of nodes do not.
func audited(e state.Event) bool {
	_, fields := e.Request()
	byUser := e.Actor == "local" || strings.HasPrefix(e.Actor, "admin:")
	return e.Kind != state.KindTask && e.Kind != state.KindEndpoint && (byUser || e.Action != "update" || fields != nil)
}

func auditRecord(e state.Event) audit.Record {
	origin, fields := e.Request()
	r := audit.Record{
		Time: e.At, Record: "change", Actor: e.Actor, From: origin.From, Via: origin.Via, Cert: origin.Cert,
		Revision: e.Revision, Type: string(e.Kind), Action: e.Action, ID: e.ID, Name: e.Name, Detail: e.Detail,
	}
	for _, f := range fields {
		r.Changes = append(r.Changes, audit.Change(f))
	}
	return r
}
