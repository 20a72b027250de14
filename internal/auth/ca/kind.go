package ca

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Kind is the kind of a certificate's holder.
type Kind uint8

const (
	KindNone Kind = iota
	KindWorker
	KindManager
	KindAdmin
)

var units = [...]string{KindNone: "", KindWorker: "swarmnet-worker", KindManager: "swarmnet-manager", KindAdmin: "swarmnet-admin"}

func (k Kind) unit() string { return units[k] }

func (k Kind) String() string {
	return [...]string{"a stranger", "a worker", "a manager", "an admin"}[k]
}

// Caller returns the kind as a value of the method options in the proto files.
func (k Kind) Caller() pb.Caller {
	return [...]pb.Caller{pb.Caller_CALLER_ANYONE, pb.Caller_CALLER_WORKER, pb.Caller_CALLER_MANAGER, pb.Caller_CALLER_ADMIN}[k]
}

// KindOf returns the kind of a node with a role.
func KindOf(r model.Role) Kind {
	if r == model.RoleManager {
		return KindManager
	}
	return KindWorker
}

func kindOfUnit(unit string) Kind {
	for k, u := range units {
		if u == unit {
			return Kind(k)
		}
	}
	return KindNone
}
