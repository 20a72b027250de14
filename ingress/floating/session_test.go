package floating

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// setState gives a node a state in all assignments. Only a ready one has a session.
func (w *world) setState(h *host, s model.NodeState) {
	n := w.nodes[h.id]
	n.Status.State = s
	w.nodes[h.id] = n
	h.noSession = s != model.NodeReady
	for _, h := range w.hosts {
		h.standing = nil
	}
}

func TestAddressLeavesAHolderOnceItIsDown(t *testing.T) {
	w, h := settled(t, 3)
	alsoDown, sound := w.others(h)[0], w.others(h)[1]
	w.setState(alsoDown, model.NodeDown)
	w.setState(h, model.NodeDisconnected)
	w.run(3 * within)
	w.expect(h, "while no quorum has marked its holder down")
	w.setState(h, model.NodeDown)
	w.run(within)
	w.expect(sound, "after its holder went down")
	w.keepsTheRule()
	w.setState(h, model.NodeReady)
	w.run(within)
	w.expect(sound, "after the former holder's return")
	w.expectNoGap()
}

func TestHolderThatIsDownStaysWithoutASuccessor(t *testing.T) {
	w, h := settled(t, 3)
	w.others(h)[0].noSession = true
	w.others(h)[1].fitness.Ports = 0
	w.setState(h, model.NodeDown)
	w.run(3 * within)
	w.expect(h, "although no node would serve it better")
	w.expectNoGap()
}

func TestOpenOfferGoesToANodeWithASession(t *testing.T) {
	w, h := settled(t, 3)
	down := w.others(h)[0]
	w.setState(down, model.NodeDown)
	w.move("")
	w.run(within)
	w.expect(w.others(h)[1], "after a move")
	if down.election.Takeovers > 0 {
		w.fatalf("the node that is down has had the address")
	}
}
