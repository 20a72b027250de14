package dispatcher

import (
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/roundtrip"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// A lost session makes every other node probe and reprogram, and the next session downloads all assignments. If a large
// cluster is busy, that work costs further sessions. So a silent agent gets empty messages, and keeps its session while
// its kernel acknowledges them. A host that is gone acknowledges none, and a daemon that has ended closes its socket.
const (
	nudgeEvery = 500 * time.Millisecond
	// A cluster allows one nudge for each nodesPerNudge nodes above nudgeFrom, up to mostNudges.
	nudgeFrom     = 20
	nodesPerNudge = 2
	mostNudges    = 60
)

var errSilent = status.Error(codes.DeadlineExceeded, "the agent has gone silent")

// nudge sends an empty message to an agent that has missed its heartbeats, or returns errSilent.
func (ss *session) nudge(nodes int) error {
	allowed := min((nodes-nudgeFrom)/nodesPerNudge, mostNudges)
	hostGone := !roundtrip.Acknowledged(ss.line.conn)
	if ss.nudges >= allowed || hostGone {
		return errSilent
	}
	ss.nudges++
	return ss.stream.Send(&pb.ManagerMessage{}) // agents of all versions ignore it
}
