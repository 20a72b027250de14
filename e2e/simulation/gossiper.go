package simulation

import (
	"crypto/ed25519"
	"hash/fnv"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// These are the parameters of package overlay/gossip/member.
const (
	contactTimeout = 5 * time.Second
	tickPeriod     = 100 * time.Millisecond
	repairPeriod   = 5 * time.Second
	maxPacket      = 1200 // octets; larger messages use TCP
)

// gossiper is a daemon's member of the gossip.
type gossiper struct {
	d       *daemon
	speaker *gossip.Speaker // nil until the cluster is known
	started uint64
	set     model.AssignmentSet              // of the last configure
	others  []other                          // by node.at
	nodes   map[model.NodeID]gossip.Liveness // nil if it must be computed again
	early   map[gossip.RowKey][]byte         // the rows that were set before there was a speaker
	shown   uint64                           // the speaker's generation at the last plan or request for one
	// stalledUntil is the time by which a download must have got over the loss of its last pull.
	stalledUntil time.Duration
}

// other is what a member knows of a node.
type other struct {
	listed      bool          // in the assignment set
	seen, alive bool          // by the membership
	since       time.Duration // time when it was listed
}

func newGossiper(d *daemon) *gossiper {
	return &gossiper{
		d: d, started: uint64(d.w.now) + 1, others: make([]other, len(d.w.nodes)), early: map[gossip.RowKey][]byte{},
	}
}

func (g *gossiper) begin() {
	g.d.periodic(tickPeriod, func() { g.speak((*gossip.Speaker).Tick) })
	g.d.periodic(repairPeriod, func() { g.speak((*gossip.Speaker).Repair) })
}

// checksum replaces a signature.
func checksum(message []byte) []byte {
	h := fnv.New64a()
	h.Write(message)
	return h.Sum(nil)
}

func verify(_ ed25519.PublicKey, message, sig []byte) bool {
	return string(checksum(message)) == string(sig)
}

// configure passes the cluster's gossip settings and nodes to the speaker.
func (g *gossiper) configure() {
	d := g.d
	epoch := d.epoch
	if epoch == 0 {
		epoch = d.set.Nodes[d.id].Epoch
	}
	if g.speaker == nil {
		g.speaker = gossip.NewSpeaker(gossip.NewTable(gossip.Options{Cluster: d.set.Cluster.ID, Self: d.id, Sign: checksum, Verify: verify}), d.w.rnd)
		for k, value := range g.early {
			if err := g.speaker.Put(k, value); err != nil {
				panic(err)
			}
		}
	}
	if !sameMap(g.set.Nodes, d.set.Nodes) {
		g.list()
	}
	if !sameMap(g.set.Networks, d.set.Networks) {
		g.speaker.Follow(slices.Collect(maps.Keys(d.set.Networks)))
	}
	g.set = d.set
	g.speaker.Restart(gossip.Version{Epoch: epoch, Start: g.started})
	g.send(g.speaker.Publish())
	g.shown = g.speaker.Generation()
}

func sameMap[K comparable, V any](a, b map[K]V) bool {
	return reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer()
}

// list takes the nodes of the assignment set.
func (g *gossiper) list() {
	d, changed := g.d, g.set.Nodes == nil
	isManager := map[model.NodeID]bool{}
	for _, n := range d.w.nodes {
		if d.set.Nodes[n.id].RaftID != 0 {
			isManager[n.id] = true
		}
		listed := n != d.node && d.set.Nodes[n.id].Description.GossipAddr.IsValid()
		if o := &g.others[n.at]; o.listed != listed {
			o.listed, o.since, changed = listed, d.w.now, true
			g.speaker.SetPeer(n.id, o.listed && o.alive)
		}
	}
	g.speaker.SetManagers(isManager)
	if !changed {
		return
	}
	keys := map[model.NodeID]ed25519.PublicKey{d.id: []byte(d.id)}
	for _, n := range d.w.nodes {
		if g.others[n.at].listed {
			keys[n.id] = d.set.Nodes[n.id].Description.GossipPubKey
		}
	}
	g.speaker.SetOwners(keys)
	g.nodes = nil
	d.w.after(contactTimeout, d.guard(func() { g.nodes = nil; d.changed() }))
	d.w.memberships()
}

// note records that the membership considers another node alive or dead.
func (g *gossiper) note(n *node, alive bool) {
	o := &g.others[n.at]
	if o.alive == alive {
		return
	}
	o.seen, o.alive, g.nodes = true, alive, nil
	if g.speaker != nil {
		g.speaker.SetPeer(n.id, o.listed && alive)
	}
	if alive && g.speaker != nil {
		g.send(g.speaker.Greet(n.id))
	}
	g.d.reportPaths()
	g.d.changed()
}

func (g *gossiper) view() gossip.View {
	if g.nodes != nil {
		return g.speaker.View(g.nodes)
	}
	g.nodes = make(map[model.NodeID]gossip.Liveness, len(g.others))
	g.nodes[g.d.id] = gossip.Alive
	for at, o := range g.others {
		switch {
		case !o.listed:
		case o.alive:
			g.nodes[g.d.w.nodes[at].id] = gossip.Alive
		case o.seen || g.d.w.now-o.since >= contactTimeout:
			g.nodes[g.d.w.nodes[at].id] = gossip.Dead
		}
	}
	return g.speaker.View(g.nodes)
}

func (g *gossiper) SetEndpoint(n model.NetworkID, ep model.EndpointID, state gossip.EndpointState) {
	g.changeRows([]gossip.Change{{Key: gossip.EndpointKey(n, ep), Value: gossip.EncodeEndpoint(state)}})
}

func (g *gossiper) DeleteEndpoint(n model.NetworkID, ep model.EndpointID) {
	g.d.w.figures.published(g.d.w.now, ep, gossip.EndpointUnknown)
	g.changeRows([]gossip.Change{{Key: gossip.EndpointKey(n, ep), Deleted: true}})
}

// speak steps the speaker and sends the resulting messages.
func (g *gossiper) speak(step func(*gossip.Speaker) []gossip.Out) {
	if g.speaker == nil {
		return
	}
	g.send(step(g.speaker))
	if now := g.speaker.Generation(); now != g.shown {
		g.shown = now
		g.d.changed()
	}
}

func (g *gossiper) send(outs []gossip.Out) {
	w := g.d.w
	for _, o := range outs {
		to := w.byID[o.To]
		if to.id != o.To || !g.others[to.at].alive || !w.talks(g.d.node, to) {
			continue
		}
		w.figures.sent(o.Msg)
		if sizeOfBatches(o.Msg.Batches) < maxPacket && w.rnd.Float64() < w.loss {
			if pullsPage := o.Msg.PageSize > 1; pullsPage {
				g.stalledUntil = w.now + steady
			}
			continue
		}
		from := g.d.node
		w.after(w.delay(), to.daemon.guard(func() {
			if w.reaches(from, to) && to.daemon.gossip.speaker != nil {
				to.daemon.gossip.handle(o.Msg)
			}
		}))
	}
}

func (g *gossiper) handle(m gossip.Message) {
	g.speak(func(s *gossip.Speaker) []gossip.Out {
		outs, _ := s.Handle(m) // it refuses the batches of nodes that the managers have not named yet; a repair resends them
		return outs
	})
}
