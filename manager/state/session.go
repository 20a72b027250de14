package state

import (
	"slices"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Session is that of a node with a manager. The zero value is none.
//
// A manager that is cut off keeps the reports of its sessions, and passes them on when it is back. By then, their nodes
// may have reported something newer to another manager. They would not correct the state, because they report only
// changes.
type Session struct{ Node, Manager model.NodeID }

// IsSuperseded reports whether the node of a session has one with another manager.
func (s *State) IsSuperseded(session Session) bool {
	n := s.Shared().Node(session.Node)
	return n != nil && n.Status.State == model.NodeReady && n.Status.Manager != session.Manager
}

// refuseReports returns the results for the reports of a superseded session.
func (x *tx) refuseReports(count int) []Result {
	refusal := reject(FailedPrecondition, "the node has a session with another manager")
	return slices.Repeat([]Result{{Revision: x.s.revision, Err: refusal}}, count)
}

func (s Session) toProto() *pb.ReportingSession {
	if s == (Session{}) {
		return nil
	}
	return &pb.ReportingSession{Node: string(s.Node), Manager: string(s.Manager)}
}

func sessionFromProto(m *pb.ReportingSession) Session {
	return Session{Node: model.NodeID(m.GetNode()), Manager: model.NodeID(m.GetManager())}
}
