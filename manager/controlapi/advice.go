package controlapi

import (
	"strings"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// withAdvice returns the message of a rejection with today's ways out. The state stores its messages, so their words
// cannot change there.
func withAdvice(r *state.Rejection) string {
	if r.Info.Field == "ports" && r.Info.Reason == wire.ReasonInUse && strings.HasSuffix(r.Message, ": choose another") {
		return r.Message + ", or hand a port of the routing mesh over to a running service with " +
			"`swarmnet service update --publish-take`"
	}
	if start, ok := strings.CutSuffix(r.Message, "make an attachable one"); ok && r.Info.Field == "attachable" {
		return start + "run `swarmnet network update --attachable " + r.Info.Name + "`"
	}
	return r.Message
}
