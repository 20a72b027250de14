package agent

import (
	"sync"
	"sync/atomic"

	"github.com/swarmnet/swarmnet/agent/reconcile"
	"github.com/swarmnet/swarmnet/agent/runner"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/overlay"
)

// pendingAck is a pending acknowledgement of a revision to the managers. fabric and mesh are the numbers of the desired
// states in the two loops. It is due when both have been applied, and the revision's virtual addresses in every
// sandbox. Names are applied at once.
type pendingAck struct{ revision, fabric, mesh uint64 }

// maxPendingAcks is the maximum number of pending acknowledgements, in case something cannot be applied. The newest
// ones are kept.
const maxPendingAcks = 64

// acks tells the managers which revision the node has applied.
type acks struct {
	session *session.Session
	fabric  *reconcile.Loop[overlay.Desired]
	mesh    *reconcile.Loop[ingress.Mesh]
	runners *runner.Runners

	applied atomic.Uint64 // the newest revision that has been applied
	mu      sync.Mutex
	pending []pendingAck // ordered by revision
}

// add adds a pending acknowledgement for a state that has been planned.
func (k *acks) add(d pendingAck) {
	k.mu.Lock()
	if n := len(k.pending); n > 0 && k.pending[n-1].revision == d.revision {
		k.pending[n-1] = d // the same assignments with newer gossip
	} else {
		k.pending = append(k.pending[max(0, n-maxPendingAcks+1):], d)
	}
	k.mu.Unlock()
	k.send()
}

// send sends the newest revision that has been applied to the managers. It is called whenever something has
// been applied.
func (k *acks) send() {
	fabric, mesh := k.fabric.Status().Applied, k.mesh.Status().Applied
	k.mu.Lock()
	defer k.mu.Unlock()
	done := 0
	for i, d := range k.pending {
		if d.fabric <= fabric && d.mesh <= mesh {
			done = i + 1
		}
	}
	if done == 0 {
		return
	}
	if !k.runners.Balanced() {
		return
	}
	k.session.Applied(k.pending[done-1].revision)
	k.applied.Store(k.pending[done-1].revision)
	k.pending = append([]pendingAck(nil), k.pending[done:]...)
}

// reset forgets the revisions of another cluster.
func (k *acks) reset() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.pending = nil
	k.applied.Store(0)
}
