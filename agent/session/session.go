// Package session is the agent's connection to the managers. It keeps a stream to one of them, and opens another if that
// breaks. From the stream it builds complete assignment sets. The last set is saved on disk, so that an agent can start
// its tasks while no manager answers.
package session

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/storage/inventory"
	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/sealed"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Config of a Session.
type Config struct {
	// Dial connects to a manager's API. Its connections should detect a dead peer within seconds.
	Dial func(ctx context.Context, addr string) (*grpc.ClientConn, error)
	// RoundTrip returns the round trip to expect on those connections. If it is nil, they stay in a LAN.
	RoundTrip func() time.Duration
	// SinceData returns the time since the connection with a local address has last received data. If it is nil, only
	// whole messages show that a manager works.
	SinceData func(local net.Addr) (d time.Duration, known bool)
	// Managers are the addresses for the first connection. Later ones are in the assignment sets.
	Managers []string
	// Describe returns the node's description. It is called whenever a stream is opened.
	Describe func() model.NodeDescription
	// Path is the file for the last set. If it is empty, the set is not saved.
	Path string
	// Last is the set to begin with if Path is empty. It may be nil.
	Last *model.AssignmentSet
	// Journal is the file for the changes that Path does not have yet. It belongs in a directory in memory. If it is
	// empty, a daemon that was killed may start from an older set than it has applied.
	Journal string
	// Key seals these files.
	Key sealed.Key
	// Diff compares the node's kernel with the desired state. If it is nil, managers cannot request that.
	Diff func(ctx context.Context) (model.NodeDiff, error)
	// Trace and Drift answer the questions of these names. They may be nil, too.
	Trace func(context.Context, *pb.TraceRequest) (*pb.TraceResult, error)
	Drift func(context.Context, *pb.DriftQuestion) *pb.NodeDrift
	// So may Flows and Capture. Their context ends with the stream on which the question has arrived.
	Flows   func(context.Context, *pb.FlowsQuestion) (*pb.FlowsAnswer, error)
	Capture func(context.Context, *pb.CaptureQuestion) (*pb.CaptureAnswer, error)
	// Logs passes the output of a task to sink. If it is nil, managers cannot request that.
	Logs func(ctx context.Context, id model.TaskID, q executor.LogQuery, sink func(executor.Line) error) error
	// HealthLog returns the last health checks of a task, the oldest first. It may be nil.
	HealthLog func(model.TaskID) []executor.ProbeResult
	// Usage measures the resource usage of the node. It may be nil.
	Usage func(context.Context) (*pb.NodeUsage, error)
	// Checkup observes the node. It may be nil.
	Checkup func(context.Context, *pb.CheckupQuestion) (*pb.Checkup, error)
	// Probe sends packets to the ports of another node. If it is nil, that node cannot request this.
	Probe ProbeFunc
	// TunnelPortHolder answers the question tunnel_port. It may be nil.
	TunnelPortHolder func(port uint16) string
	// Floating answers the question of that name. It may be nil.
	Floating func(context.Context, model.FloatingSpec) (*pb.FloatingAnswer, error)
	// VolumeRecord takes a decision of the managers about a volume of the node. It may be nil.
	VolumeRecord func(model.VolumeCopy)
	// DockerVolumes answers the question of that name. It may be nil.
	DockerVolumes func(ctx context.Context, names []string) map[string]string
	// VolumeSizes answers the question of that name. It may be nil.
	VolumeSizes func(ctx context.Context, names []string) map[string]uint64
	// Binds examines the sources of bind mounts, and passes its reports to Session.Bind. It may be nil.
	Binds BindWatcher
	// CallBack answers the question of that name. It may be nil.
	CallBack func(context.Context, *pb.CallBackQuestion) error
	// Images and KeepImage answer the questions of these names. They may be nil.
	Images    func(context.Context, *pb.ImagesQuestion) (*pb.ImageCopies, error)
	KeepImage func(*pb.KeepImageQuestion) error
	// Former are the ids that this host has had in the cluster before.
	Former []model.NodeID
	// Node is this node. Removed is called each time that the managers report that they have removed it. It is also
	// called if another machine uses its identity; by is then the address of that machine. It must not block.
	Node    model.NodeID
	Removed func(by string)
	Logger  *slog.Logger
	// Rand chooses the first manager, and the pauses between attempts. It may be nil.
	Rand *rand.Rand
}

// Session has the last assignments from the managers, and the reports that must still be sent to them.
type Session struct {
	cfg     Config
	changed chan struct{} // the result of Read has changed
	send    chan struct{} // there are messages to send
	renew   chan struct{} // open a new stream
	unsaved chan struct{} // there is a new advanced set
	lagging chan struct{} // LagsBehind was called
	fsync   func(path string) error

	mu           sync.Mutex
	set          model.AssignmentSet
	have         bool
	live         bool // a manager has sent set since this start
	epoch        uint64
	manager      string // address of the manager at the other end of the stream
	outbox       Outbox
	volumes      inventory.Outbox
	binds        bindOutbox
	applied      uint64 // last revision that has been applied
	hasStreamSet bool   // the manager of this stream has sent a set
	resync       bool   // request a complete set
	ports        []model.DegradedPort
	failing      []model.PartFailure
	paths        []model.PeerPath
	switchReport model.SwitchReport
	untold       bool          // ports, failing, paths and switchReport must be sent on this stream
	newer        chan struct{} // closed when set is replaced
	answers      []*pb.Answer  // to send on this stream
	further      []string      // addresses from Follow
	given        []string      // configured addresses

	confirmed  uint64        // see Reading
	confirms   bool          // the manager of this stream confirms revisions
	beatPeriod time.Duration // of its heartbeats
	overdue    uint64        // the revision of the last LagsBehind on this stream

	endStream context.CancelCauseFunc // of the stream to manager

	floating       *[]model.FloatingReport // nil until the first report
	floatingUntold bool                    // it must be sent on this stream

	saving  sync.Mutex // held while the file is written
	encoder encoder    // protected by saving

	journaling sync.Mutex           // held while the journal is ahead of set; it comes after saving
	journal    journal              // protected by journaling
	advanced   *model.AssignmentSet // is stored in place of set; protected by journaling
}

// New creates a session with the set on disk. It logs and ignores a damaged file, because the managers send the set
// again.
func New(cfg Config) *Session {
	s := &Session{cfg: cfg, changed: make(chan struct{}, 1), send: make(chan struct{}, 1), renew: make(chan struct{}, 1), newer: make(chan struct{}), fsync: fsync}
	s.unsaved = make(chan struct{}, 1)
	s.lagging = make(chan struct{}, 1)
	s.given = slices.Clone(cfg.Managers)
	if cfg.Rand == nil {
		s.cfg.Rand = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	}
	if cfg.Path == "" {
		if cfg.Last != nil {
			s.set, s.have = *cfg.Last, true
		}
		return s
	}
	var f Fold
	set, err := Load(cfg.Path, cfg.Key)
	if err == nil {
		f.Complete(set)
	} else if !errors.Is(err, os.ErrNotExist) {
		cfg.Logger.Warn("the last assignments cannot be read, waiting for a manager", "err", err)
	}
	s.journal = journal{path: cfg.Journal, key: cfg.Key}
	s.warnOfJournal(s.journal.replay(&f))
	if s.set, s.have = f.Set(); s.have {
		wake.Up(s.changed)
	}
	return s
}

func (s *Session) warnOfJournal(err error) {
	if err != nil {
		s.cfg.Logger.Warn("cannot use the journal of the assignments: a crash may undo the last changes", "err", err)
	}
}

// Reading is a consistent snapshot of a session.
type Reading struct {
	Set  model.AssignmentSet
	Have bool // whether there is a set
	// Live is set if a manager has sent Set since this start. A set from disk may be old, so nothing may be removed
	// because it is missing there.
	Live bool
	// Epoch of this start. It is 0 until a manager has assigned it.
	Epoch uint64
	// Manager is the address of the connected manager, or empty.
	Manager string
	// Confirmed is the revision up to which a manager has found no further change of Set, or 0.
	Confirmed uint64
	// ConfirmTimeout is the time within which a healthy manager confirms a new revision. It is 0 without a session.
	ConfirmTimeout time.Duration
}

// Read returns a snapshot of the session.
func (s *Session) Read() Reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := Reading{Set: s.set, Have: s.have, Live: s.live, Epoch: s.epoch, Manager: s.manager, Confirmed: s.confirmed}
	if s.confirms {
		r.ConfirmTimeout = mostDispatchDelay + s.beatPeriod + lag.Grace()
	}
	return r
}

// Changed returns a channel that receives after the result of Read has changed. One receive may stand for several
// changes.
func (s *Session) Changed() <-chan struct{} { return s.changed }

// Report sends a task's status to the managers. It is sent again on each new stream until they have committed it.
func (s *Session) Report(task model.TaskID, status model.TaskStatus) {
	s.mu.Lock()
	t, known := s.set.Tasks[task]
	s.outbox.Put(Update{Task: task, Status: status, Again: known && t.Standalone()})
	s.mu.Unlock()
	wake.Up(s.send)
}

// Describe sends the node's description to the managers again. It opens a new stream for that, because the description
// is only in a stream's first message.
func (s *Session) Describe() { wake.Up(s.renew) }

// Applied reports to the managers that this node has applied the set of a revision.
func (s *Session) Applied(revision uint64) {
	s.mu.Lock()
	changed := revision > s.applied
	s.applied = max(s.applied, revision)
	s.mu.Unlock()
	if changed {
		wake.Up(s.send)
	}
}

// Degraded reports to the managers the ports that this node cannot publish, ordered by DegradedPort.Compare. The list
// is kept and sent again on each stream.
func (s *Session) Degraded(ports []model.DegradedPort) {
	s.mu.Lock()
	changed := !slices.Equal(s.ports, ports)
	s.ports, s.untold = ports, s.untold || changed
	s.mu.Unlock()
	if changed {
		wake.Up(s.send)
	}
}

// Failing reports to the managers the parts that this node fails to apply. The list is kept and sent again on each
// stream.
func (s *Session) Failing(list []model.PartFailure) { replaceReport(s, &s.failing, list) }

// Paths reports model.Node.Paths in the same way.
func (s *Session) Paths(list []model.PeerPath) { replaceReport(s, &s.paths, list) }

// Switch reports model.Node.SwitchReport in the same way.
func (s *Session) Switch(r model.SwitchReport) {
	s.mu.Lock()
	changed := !s.switchReport.Equal(r)
	s.switchReport, s.untold = r, s.untold || changed
	s.mu.Unlock()
	if changed {
		wake.Up(s.send)
	}
}

func replaceReport[T comparable](s *Session, kept *[]T, list []T) {
	s.mu.Lock()
	changed := !slices.Equal(*kept, list)
	*kept, s.untold = list, s.untold || changed
	s.mu.Unlock()
	if changed {
		wake.Up(s.send)
	}
}

// Floating reports to the managers the floating addresses that this node holds or fails to take. The list is kept and
// sent again on each stream.
func (s *Session) Floating(reports []model.FloatingReport) {
	s.mu.Lock()
	changed := s.floating == nil || !slices.Equal(*s.floating, reports)
	s.floating, s.floatingUntold = &reports, s.floatingUntold || changed
	s.mu.Unlock()
	if changed {
		wake.Up(s.send)
	}
}

// Run keeps a stream to a manager open until ctx ends.
func (s *Session) Run(ctx context.Context) error {
	save := make(chan struct{}, 1)
	go func() {
		defer close(save)
		s.connect(ctx, save)
	}()
	s.saveSets(ctx, save)
	return nil
}

// saveSets saves the set each time that it is due, until due is closed. The end of ctx only ends the pauses, so that a
// daemon that stops has saved its last set.
func (s *Session) saveSets(ctx context.Context, due <-chan struct{}) {
	// keep saves the set. It returns the duration without the fsync.
	keep := func() time.Duration {
		s.saving.Lock()
		defer s.saving.Unlock()
		s.journaling.Lock()
		set, added := s.Read().Set, s.journal.added
		if s.advanced != nil {
			set = *s.advanced
		}
		s.journaling.Unlock()
		began := time.Now()
		err := s.encoder.save(s.cfg.Path, s.cfg.Key, set)
		took := time.Since(began)
		if err == nil {
			s.journaling.Lock()
			s.warnOfJournal(s.journal.forget(added))
			s.journaling.Unlock()
			err = s.fsync(s.cfg.Path)
		}
		if err != nil {
			s.cfg.Logger.Warn("cannot save the assignments", "err", err)
		}
		return took
	}
	for {
		select {
		case <-s.unsaved:
		case _, open := <-due:
			if !open {
				return
			}
		}
		if s.cfg.Path == "" {
			continue
		}
		took := keep()
		wake.Sleep(ctx, min(saveShare*took, mostUnsaved))
	}
}

// The whole set is saved at each change. Then a pause follows, to limit the load of a large set that changes all the
// time. The pause is saveShare times the duration of the save, and at most mostUnsaved. After a power failure
// during the pause, the node starts from an older set and applies that until a manager answers. So the pause must be
// short for small sets, and the duration does not include the fsync, which may be slow.
const (
	saveShare   = 20
	mostUnsaved = 2 * time.Second
)

// connect opens a stream to one manager after another. If a stream succeeded and there are several managers, it tries
// the next one at once. Otherwise it waits as pause says.
func (s *Session) connect(ctx context.Context, save chan<- struct{}) {
	failures, next := 0, s.cfg.Rand.IntN(1<<16)
	var lastErr string
	timeout := welcomeTimeout
	for ctx.Err() == nil {
		addrs := s.managers()
		welcomed := false
		if len(addrs) > 0 {
			addr := addrs[next%len(addrs)]
			next++
			var err error
			welcomed, err = s.stream(ctx, addr, timeout, save)
			// If no manager is fast enough, further attempts with the same timeout would only add to their load.
			if errors.Is(err, errSlow) && failures+1 >= len(addrs) {
				timeout = min(2*timeout, mostWelcomeTimeout)
			}
			if behind, ok := errors.AsType[behindError](err); ok {
				next = max(0, slices.Index(s.managers(), behind.witness))
			}
			if by, ok := wire.IsRemoved(err, s.cfg.Node); ok && s.cfg.Removed != nil {
				s.cfg.Removed(by)
			}
			if ctx.Err() == nil && err != nil && !errors.Is(err, errRenewed) && err.Error() != lastErr {
				lastErr = err.Error()
				s.cfg.Logger.Info("cannot open a session with a manager, trying again", "manager", addr, "err", err)
			}
		}
		if welcomed {
			failures, lastErr = 0, ""
			timeout = welcomeTimeout
			if len(addrs) > 1 {
				continue
			}
		}
		failures++
		wake.Sleep(ctx, s.pause(failures, len(addrs)))
	}
}

// pause returns the delay after a number of failures in a row. It is at most 20 ms until every manager has been tried
// once. Then it doubles up to 1 s, and after 30 failures up to 5 s. Up to half of it is random.
func (s *Session) pause(failures, managers int) time.Duration {
	most := time.Second
	if failures > 30 {
		most = 5 * time.Second
	}
	d := min(most, 20*time.Millisecond<<min(max(0, failures-managers), 10))
	return d/2 + time.Duration(s.cfg.Rand.Int64N(int64(d/2+1)))
}

// Follow adds addresses of managers to try, in addition to the known ones.
func (s *Session) Follow(managers []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.further = slices.Clone(managers)
}

// managers returns the addresses of the last set, then those from Follow, then the configured ones.
func (s *Session) managers() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	addrs := slices.Clone(s.set.Cluster.Managers)
	for _, a := range slices.Concat(s.further, s.given) {
		if !slices.Contains(addrs, a) {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// forgetFormer drops the addresses that the last set has and the next one lacks. A host that is off costs seconds in
// each round over the managers. The caller holds the lock.
func (s *Session) forgetFormer(next []string) {
	former := func(a string) bool {
		return len(next) > 0 && slices.Contains(s.set.Cluster.Managers, a) && !slices.Contains(next, a)
	}
	s.further, s.given = slices.DeleteFunc(s.further, former), slices.DeleteFunc(s.given, former)
}
