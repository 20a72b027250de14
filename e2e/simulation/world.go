package simulation

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

var printsDetails = flag.Bool("details", false, "print the log's entries and the daemons' messages")

// settings describe a cluster and its surroundings.
type settings struct {
	managerCount, workerCount int
	spec                      model.ClusterSpec
	level                     uint32        // of the nodes' first version
	latency                   time.Duration // the longest, in one direction
	loss                      float64       // share of lost datagrams
	skew                      time.Duration // the largest difference between clocks
	snapshotEvery             uint64        // entries
	tables                    bool          // the leader publishes the gossip tables
}

func defaultSettings() settings {
	s := settings{
		managerCount: 3, spec: model.DefaultClusterSpec(), level: version.FeatureLevel, latency: 30 * time.Millisecond,
		snapshotEvery: 10000, tables: true,
	}
	s.spec.TaskHistory = 1
	return s
}

// World is a simulated cluster with its network, its machines and its judges.
type World struct {
	*clock
	settings
	history
	ctx    context.Context // ends with the run
	cancel context.CancelFunc

	nodes       []*node
	byID        map[model.NodeID]*node // also by former ids
	byAddr      map[string]*node
	links       [][]link
	connections []*connection
	faults      []*fault      // all so far
	bulk        bool          // relink does nothing until the end of together
	regroups    bool          // memberships is about to run
	relinked    time.Duration // time when a link, a machine or a daemon last changed
	ended       time.Duration // time when a workload last ended
	hasRaces    bool          // see raceWith

	admin      user
	api        pb.ControlClient // of admin
	requests   int              // the number of request ids so far
	isAwaiting bool             // the user waits for an answer

	data             dataChecks
	model            volumeModel
	ports            portChecks
	tableChecks      tableChecks
	protections      map[model.NetworkID][]protection
	lastDown         map[model.NodeID]uint64 // the last revision in which the managers took a node for down
	stoppedInSession map[model.TaskID]bool
	programs         *programs // nil unless real clients run
	figures          *figures  // nil unless the run measures a large cluster

	failures []string
	trace    []string     // actions for the failure report
	details  *slog.Logger // nil unless all events are to be printed
}

// simulate calls f in virtual time, with a new world whose keys and ids follow from a seed. It then ends all goroutines of
// that world. The runs of one process cannot be concurrent, because they share crypto/rand.
func simulate(t *testing.T, seed uint64, s settings, f func(*World)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, seed, s)
		defer func() {
			w.cancel()
			time.Sleep(time.Minute) // some goroutines outlive their contexts for a moment
			if p := recover(); p != nil && p != (aborted{}) {
				panic(p)
			}
		}()
		f(w)
	})
}

// newWorld returns a world whose machines are off.
func newWorld(t *testing.T, seed uint64, s settings) *World {
	w := &World{
		clock: newClock(t, seed), settings: s,
		byID: map[model.NodeID]*node{}, byAddr: map[string]*node{},
		protections: map[model.NetworkID][]protection{}, lastDown: map[model.NodeID]uint64{},
		stoppedInSession: map[model.TaskID]bool{},
		history: history{
			newest: state.New(), rollbacks: map[model.ServiceID][]rollback{}, reached: map[uint64]uint64{},
			counts: Counts{Commands: map[string]int{}},
		},
	}
	if *printsDetails {
		w.details = slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{ReplaceAttr: w.withTimeOfRun}))
	}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.admin = user{w: w, as: ca.Peer{Subject: ca.Subject{Kind: ca.KindAdmin}, Local: true}}
	w.api = pb.NewControlClient(w.admin)
	w.data, w.model, w.ports = newDataChecks(w), newVolumeModel(w), newPortChecks(w)
	count := s.managerCount + s.workerCount
	for i := range count {
		n := newNode(w, i)
		w.nodes, w.links, w.byAddr[n.apiAddr()] = append(w.nodes, n), append(w.links, make([]link, count)), n
	}
	return w
}

// form creates the cluster. The managers start one after the other, and then all workers at once.
func (w *World) form() {
	w.nodes[0].initCluster(w.spec)
	w.nodes[0].powerOn()
	w.awaitVoters(1)
	token := w.joinToken(model.RoleManager)
	for i, n := range w.nodes[1:w.managerCount] {
		n.join(token)
		n.powerOn()
		w.awaitVoters(i + 2)
	}
	token = w.joinToken(model.RoleWorker)
	for _, n := range w.nodes[w.managerCount:] {
		n.join(token)
	}
	w.together(w.nodes, (*node).powerOn)
	w.after(w.between(0, lookEvery), w.look)
}

func (w *World) awaitVoters(count int) {
	if !w.poll(time.Minute, func() bool { return w.voters() == count && epochOf(w.truth()) != 0 }) {
		w.abort("the group does not get %d voters", count)
	}
}

// voters returns the number of voters that the leader knows, or 0 without one.
func (w *World) voters() (count int) {
	if leader := w.leader(); leader != nil {
		for _, p := range leader.manager().Raft().Members {
			if p.Voter {
				count++
			}
		}
	}
	return count
}

// poll is runUntil for a condition that is too costly for each event.
func (w *World) poll(most time.Duration, done func() bool) bool {
	for end := w.now + most; !done(); w.run(lookEvery) {
		if w.now >= end || len(w.failures) > 0 {
			return false
		}
	}
	return true
}

// aborted is the value of the panic that ends a run which cannot go on.
type aborted struct{}

// perNode returns a delay that grows with the cluster.
func (w *World) perNode(d time.Duration) time.Duration { return d * time.Duration(len(w.nodes)) }

func (w *World) note(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%9v ", w.now.Round(time.Millisecond))+fmt.Sprintf(format, args...))
	w.detail(format, args...)
}

func (w *World) detail(format string, args ...any) {
	if w.details != nil {
		w.details.Info(fmt.Sprintf(format, args...))
	}
}

// withTimeOfRun replaces the date of a log line by the time since the run began.
func (w *World) withTimeOfRun(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		a.Value = slog.DurationValue(a.Value.Time().Sub(w.began).Round(time.Millisecond))
	}
	return a
}

// fail records a failure.
func (w *World) fail(format string, args ...any) {
	if len(w.failures) < 5 {
		w.failures = append(w.failures, fmt.Sprintf("%v: ", w.now.Round(time.Millisecond))+fmt.Sprintf(format, args...))
		w.detail("FAILURE: "+format, args...)
	}
}

// abort records a failure, and ends the run. An event must not call it.
func (w *World) abort(format string, args ...any) {
	w.fail(format, args...)
	panic(aborted{})
}

func sorted[K ~string, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

// filter returns the elements that keep accepts, in a new slice.
func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !keep(v) })
}

func hostAddr(at int) netip.Addr {
	return netip.AddrFrom4([4]byte{172, 31, byte(at / 250), byte(at%250 + 1)})
}
