package relay

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"

	"github.com/swarmnet/swarmnet/model"
)

// An exec id has 32 bytes in hexadecimal, as Docker's clients expect. Random ones are followed by the node's short id,
// so that any manager finds the command.
const execIDSize, execIDRandom = 32, 20

// NewExecID returns an id for a prepared command on a node, which is empty outside a cluster.
func NewExecID(node model.NodeID) string {
	var id [execIDSize]byte
	rand.Read(id[:execIDRandom])
	copy(id[execIDRandom:], node)
	return hex.EncodeToString(id[:])
}

// NodeOfExec returns the beginning of the node's id in a result of NewExecID, or "".
func NodeOfExec(id string) string {
	raw, err := hex.DecodeString(id)
	if err != nil || len(raw) != execIDSize {
		return ""
	}
	return string(bytes.ToValidUTF8(bytes.TrimRight(raw[execIDRandom:], "\x00"), nil))
}
