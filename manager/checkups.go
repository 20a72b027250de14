package manager

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/manager/fanout"
	"github.com/swarmnet/swarmnet/manager/findings"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Nodes are only probed on request. For callers that poll, a round of checkups is repeated at these intervals.
const (
	pollInterval   = 15 * time.Second
	scrapeInterval = time.Minute
	// If nodes or services have changed, it is repeated after this part of the interval.
	afterChange = 8
	// nodesPerInterval is the size of a cluster from which the intervals grow with it.
	nodesPerInterval = 100
	// roundExpiry is the number of intervals after which a round is too old to be shown.
	roundExpiry = 10
)

// checkupsAtOnce paces a round. Each checkup probes the managers and several other nodes, which may share their hosts.
const checkupsAtOnce = 20

// checkups has the last round of checkups of all nodes.
type checkups struct {
	wanted chan struct{} // wakes repeatCheckups

	mu    sync.Mutex
	last  findings.Round
	ended time.Time
}

// lastRound returns the last round at once. If it is older than about interval, the next one begins.
func (m *Manager) lastRound(interval time.Duration) findings.Round {
	c, v := &m.checkups, m.View()
	c.mu.Lock()
	defer c.mu.Unlock()
	interval *= time.Duration(1 + v.NodeCount()/nodesPerInterval)
	age := time.Since(c.ended)
	if age > interval || age > interval/afterChange && differ(c.last.View, v) {
		wake.Up(c.wanted) // unless a round is under way
	}
	if age > roundExpiry*interval {
		return findings.Round{}
	}
	return c.last
}

// differ reports whether checkups may have other results in the state b than in a. New tasks do not count, because a
// crash loop makes them all the time.
func differ(a, b *state.State) bool {
	for n := range b.Shared().Nodes() {
		old := a.Shared().Node(n.ID)
		if old == nil || old.Status.State != n.Status.State || old.Epoch != n.Epoch ||
			!slices.Equal(old.Failures, n.Failures) || !slices.Equal(old.Degraded, n.Degraded) {
			return true
		}
	}
	for s := range b.Services() {
		if old, _ := a.Service(s.ID); old.Meta.Updated != s.Meta.Updated {
			return true
		}
	}
	for f := range b.FloatingAddresses() {
		if old, _ := a.FloatingAddress(f.ID); old.Meta.Updated != f.Meta.Updated {
			return true
		}
	}
	return false
}

// repeatCheckups runs the rounds that lastRound asks for, until ctx ends.
func (m *Manager) repeatCheckups(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.checkups.wanted:
		}
		panics.Collect(m.cfg.Logger, "a round of checkups", func() { m.checkNodes(ctx, time.Now(), "") })
	}
}

// checkNodes asks all nodes for a checkup, and keeps the round. The node verbose also reports the checks that pass.
func (m *Manager) checkNodes(ctx context.Context, began time.Time, verbose model.NodeID) findings.Round {
	commit := make(chan time.Duration, 1)
	go func() { commit <- m.timeCommit(ctx) }()
	question := func(id model.NodeID) *pb.CheckupQuestion {
		return &pb.CheckupQuestion{Verbose: id == verbose, Own: id == m.cfg.Identity.NodeID()}
	}
	round := m.askForCheckups(ctx, began.Add(examineTimeout), checkupsAtOnce, question)
	round.Commit = <-commit
	if c := &m.checkups; ctx.Err() == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.last, c.ended = round, time.Now()
	}
	return round
}

// timeCommit commits a report about no task, which changes nothing. It tries twice, because of elections.
func (m *Manager) timeCommit(ctx context.Context) (took time.Duration) {
	for range 2 {
		if m.Leaderless() > 0 {
			return 0
		}
		began := time.Now()
		short, cancel := context.WithTimeout(ctx, findings.SlowCommit)
		nothing := state.UpdateTaskStatus{Status: model.TaskStatus{State: model.TaskRunning}}
		_, _ = m.Propose(short, "doctor", nothing) // only the time counts
		cancel()
		took = time.Since(began)
		if took < findings.SlowCommit {
			break
		}
	}
	return took
}

// checkTasks asks the nodes with running tasks of a service about these, and about its ports. Every node has the ports
// of the routing mesh, so it asks others, too, but not a whole large cluster.
func (m *Manager) checkTasks(ctx context.Context, began time.Time, id model.ServiceID) findings.Round {
	questions := map[model.NodeID]*pb.CheckupQuestion{}
	for t := range m.View().Shared().TasksByService(id) {
		if t.Status.State == model.TaskRunning && m.Leaderless() == 0 {
			questions[t.Node] = &pb.CheckupQuestion{Service: string(id)}
		}
	}
	if s, _ := m.View().Service(id); len(questions) > 0 && len(s.IngressPorts()) > 0 {
		for n := range m.View().Shared().Nodes() {
			if len(questions) < checkupsAtOnce && n.Status.State == model.NodeReady {
				questions[n.ID] = &pb.CheckupQuestion{Service: string(id)}
			}
		}
	}
	return m.askForCheckups(ctx, began.Add(tasksTimeout), 0,
		func(id model.NodeID) *pb.CheckupQuestion { return questions[id] })
}

// askForCheckups asks each node for which there is a question. It asks its own node without a session, because there
// may be none without a quorum. A node that has to wait for its turn gets as much time after until. atOnce 0 means that
// none waits.
func (m *Manager) askForCheckups(ctx context.Context, until time.Time, atOnce int,
	questionFor func(model.NodeID) *pb.CheckupQuestion,
) findings.Round {
	ask, done := m.askNodes()
	defer done()
	round := findings.Round{
		View: m.View(), Checkups: map[model.NodeID]*pb.Checkup{}, Errors: map[model.NodeID]string{},
		Began: time.Now(), Offsets: map[model.NodeID]time.Duration{},
	}
	own := func(n model.Node) bool { return n.ID == m.cfg.Identity.NodeID() && m.cfg.Checkup != nil }
	nodes := slices.DeleteFunc(slices.Collect(round.View.Nodes()), func(n model.Node) bool {
		return questionFor(n.ID) == nil || !own(n) && n.Status.State != model.NodeReady
	})
	if i := slices.IndexFunc(nodes, own); i > 0 { // it probes all others, and takes longest
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	checkup := func(ctx context.Context, n model.Node) (*pb.Checkup, error) {
		if own(n) {
			return panics.Value(m.cfg.Logger, "a checkup", func() (*pb.Checkup, error) {
				return m.cfg.Checkup(ctx, questionFor(n.ID))
			})
		}
		a, err := ask(ctx, n, &pb.Question{What: &pb.Question_Checkup{Checkup: questionFor(n.ID)}})
		return a.GetCheckup(), err
	}
	type answer struct {
		checkup *pb.Checkup
		offset  time.Duration
	}
	check := func(ctx context.Context, n model.Node) (answer, error) {
		asked := time.Now()
		c, err := checkup(ctx, n)
		return answer{c, findings.Offset(c, asked, time.Now())}, err
	}
	bounds := fanout.Limits{AtOnce: atOnce, Timeout: time.Until(until), Retry: fanout.Briefly}
	fanout.AskPaced(ctx, m.View, nodes, bounds, check, func(n model.Node, a answer, err error) {
		switch {
		case status.Code(err) == codes.DeadlineExceeded:
			round.Errors[n.ID] = findings.NoAnswerInTime
		case err != nil:
			round.Errors[n.ID] = status.Convert(err).Message()
		case a.checkup != nil:
			round.Checkups[n.ID] = a.checkup
			if a.checkup.GetBegan() != 0 {
				round.Offsets[n.ID] = a.offset
			}
		}
	})
	return round
}
