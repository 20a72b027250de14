package wire

import (
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
)

// errorDomain and the reasons identify the two errors below in the details of a status.
const (
	errorDomain    = "swarmnet"
	reasonRemoved  = "NODE_REMOVED"
	reasonReplaced = "NODE_REPLACED"
)

// RemovedError is the error for a node that is not in the cluster. The node then ends its tasks. So a manager may only
// return it if it has just confirmed the removal with a quorum.
func RemovedError(node model.NodeID) error {
	return removal(reasonRemoved, node, "", status.Newf(codes.PermissionDenied, "node %s is not in the cluster: it was removed", node))
}

// ReplacedError is the error for a machine if another one, at addr, uses the same node's identity and has its session.
// The machine then ends the node's tasks.
func ReplacedError(node model.NodeID, addr string) error {
	return removal(reasonReplaced, node, addr, status.Newf(codes.PermissionDenied,
		"node %s is the machine at %s, which is up: is this one a clone of it?", node, addr))
}

func removal(reason string, node model.NodeID, by string, st *status.Status) error {
	detailed, err := st.WithDetails(&errdetails.ErrorInfo{
		Reason: reason, Domain: errorDomain, Metadata: map[string]string{"node": string(node), "by": by},
	})
	if err != nil {
		return st.Err()
	}
	return detailed.Err()
}

// IsRemoved reports whether err is a RemovedError or a ReplacedError for this node. by is the address of the machine
// that has replaced it, or empty.
func IsRemoved(err error, node model.NodeID) (by string, ok bool) {
	st, ok := status.FromError(err)
	if !ok || err == nil {
		return "", false
	}
	for _, d := range st.Details() {
		info, ok := d.(*errdetails.ErrorInfo)
		if ok && info.GetDomain() == errorDomain && info.GetMetadata()["node"] == string(node) &&
			(info.GetReason() == reasonRemoved || info.GetReason() == reasonReplaced) {
			return info.GetMetadata()["by"], true
		}
	}
	return "", false
}
