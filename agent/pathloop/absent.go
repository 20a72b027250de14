package pathloop

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Tasks keep running without their daemon, and the kernel keeps answering probes. So the nodes without a session are
// probed like the disputed ones. That begins before the managers mark them down, so that their tasks stay
// without a gap. Managers also report which of them answer, so that the leader lets their tasks finish their requests.

// absent returns the other nodes that have running tasks and no session. A manager gets all without a session, because
// its set lacks the tasks on other networks.
func absent(set model.AssignmentSet) (out []model.NodeID) {
	away := map[model.NodeID]bool{}
	for id, n := range set.Nodes {
		noSession := n.Status.State == model.NodeDisconnected || n.Status.State == model.NodeDown
		if noSession && id != set.Self && n.Status.Stopping != model.StopsHost {
			away[id] = true
		}
	}
	if len(away) == 0 {
		return nil
	}
	if isManager(set) {
		return slices.Collect(maps.Keys(away))
	}
	for _, ep := range set.Endpoints {
		if away[ep.Node] && ep.Desired == model.DesireRunning && !ep.State.Terminal() {
			out = append(out, ep.Node)
			delete(away, ep.Node)
		}
	}
	return out
}

func isManager(set model.AssignmentSet) bool {
	return set.Nodes[set.Self].Role == model.RoleManager
}

// AnsweringPaths returns the paths that a manager reports: those to the absent nodes that answer, ordered by name.
func (l *Loop) AnsweringPaths(set model.AssignmentSet) (paths []model.PeerPath) {
	if !isManager(set) {
		return nil
	}
	for _, id := range l.answering.list(0) {
		n := set.Nodes[id]
		// A planned restart of a daemon is not worth a log entry.
		hasCrashed := n.Status.State == model.NodeDisconnected && n.Status.Stopping == model.StopsNothing
		if hasCrashed || n.Status.State == model.NodeDown {
			paths = append(paths, model.PeerPath{Node: n.Name(), Kind: model.PathDirect})
		}
	}
	slices.SortFunc(paths, func(a, b model.PeerPath) int { return cmp.Compare(a.Node, b.Node) })
	return paths
}

// answeringNodes returns the absent nodes that have answered their last probe.
func (l *Loop) answeringNodes() map[model.NodeID]bool {
	out := map[model.NodeID]bool{}
	for _, id := range l.answering.list(0) {
		out[id] = true
	}
	return out
}

// All nodes probe a dead one, and their LAN carries an ARP broadcast for each attempt. So above silentFrom nodes, the
// probes of a silent node pause for silentPause per node.
const silentFrom, silentPause = 20, 200 * time.Millisecond

// silentNodes has the time of the last probe of each absent node that does not answer.
type silentNodes map[model.NodeID]time.Time

// due returns the absent nodes to probe now, in a cluster of some size.
func (s *silentNodes) due(absent []model.NodeID, answering map[model.NodeID]bool, size int, now time.Time,
) map[model.NodeID]bool {
	pause := time.Duration(size-silentFrom) * silentPause
	due, next := map[model.NodeID]bool{}, silentNodes{}
	for _, id := range absent {
		probed := (*s)[id]
		due[id] = answering[id] || now.Sub(probed) >= pause
		if due[id] {
			probed = now
		}
		if !answering[id] {
			next[id] = probed
		}
	}
	*s = next
	return due
}

// probeAbsentOnce probes the absent nodes that are due, and returns the number of all.
func (l *Loop) probeAbsentOnce(ctx context.Context) int {
	set := l.cfg.Assigned()
	nodes := absent(set)
	due := l.silent.due(nodes, l.answeringNodes(), len(set.Nodes), time.Now())
	answers := func(id model.NodeID) bool { return due[id] && l.cfg.Prober.Echo(ctx, set, set.Nodes[id]) == nil }
	return l.answering.probe(nodes, answers, func(id model.NodeID, answers bool) {
		if answers {
			l.cfg.Logger.Info("a node without a session answers on its data path", "peer", set.Nodes[id].Name())
		}
		l.cfg.Changed()
	})
}
