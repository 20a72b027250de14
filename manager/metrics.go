package manager

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/manager/findings"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// counters has the metrics that cannot be computed from the state.
type counters struct {
	proposed, notProposed, syncs, taskStarts metrics.Histogram

	plansApplied, plansRefused atomic.Uint64

	elections atomic.Uint64
	term      uint64      // the last term with a known leader; used only by noteLeader
	leading   atomic.Bool // this manager leads and has applied the entries of earlier terms
}

func (c *counters) noteLeader(change raftnode.LeaderChange) {
	c.leading.Store(change.IsLeader)
	if change.Leader != 0 && change.Term != c.term {
		c.term = change.Term
		c.elections.Add(1)
	}
}

func (c *counters) noteProposal(start time.Time, err error) {
	if err == nil {
		c.proposed.Since(start)
	} else {
		c.notProposed.Since(start)
	}
}

// noteChange counts a task that has begun to run. Only the leader counts, so that a replayed log adds nothing.
func (c *counters) noteChange(change state.Change) {
	t, ok := change.After.(model.Task)
	if !ok || t.Status.State != model.TaskRunning || t.Standalone() || !c.leading.Load() {
		return
	}
	if before, ok := change.Before.(model.Task); ok && before.Status.State < model.TaskRunning {
		c.taskStarts.Observe(min(change.At.Sub(t.Meta.CreatedAt), change.At.Sub(t.NotBefore)))
	}
}

// Collect adds the metrics of this manager. Only the leader adds those of the cluster, so that sums are correct.
func (m *Manager) Collect(s *metrics.Scrape) {
	raft, c := m.Raft(), &m.replica.counters
	s.AddBool(metrics.RaftIsLeader, raft.IsLeader)
	s.AddBool(metrics.RaftHasQuorum, raft.Leader != 0)
	s.AddBool(metrics.RaftDiskFull, raft.DiskFull)
	s.Add(metrics.RaftAppliedIndex, float64(raft.Applied))
	s.Add(metrics.RaftLeaderChanges, float64(c.elections.Load()))
	s.AddHistogram(metrics.RaftProposalDuration, &c.proposed, "ok")
	s.AddHistogram(metrics.RaftProposalDuration, &c.notProposed, "error")
	s.AddHistogram(metrics.RaftSyncDuration, &c.syncs)
	s.Add(metrics.Plans, float64(c.plansApplied.Load()), "applied")
	s.Add(metrics.Plans, float64(c.plansRefused.Load()), "refused")
	s.AddHistogram(metrics.TaskStartDuration, &c.taskStarts)
	if raft.IsLeader && c.leading.Load() {
		v := m.View()
		collectNodes(s, v)
		collectServices(s, v)
		m.replica.evidence.collect(s, v)
		collectAdminCerts(s, v)
		collectNetworks(s, v)
		if memory := m.Memory(); memory.Budget > 0 {
			s.Add(metrics.ClusterMemoryNeed, float64(memory.Need))
			s.Add(metrics.ClusterMemoryBudget, float64(memory.Budget))
		}
		if cluster, _ := v.Cluster(); !cluster.LastBackup.IsZero() {
			s.Add(metrics.ClusterLastBackup, float64(cluster.LastBackup.Unix()))
		}
		m.collectFaults(s)
	}
}

func collectNodes(s *metrics.Scrape, v *state.State) {
	type group struct {
		role         model.Role
		state        model.NodeState
		availability model.Availability
	}
	count := map[group]float64{}
	for n := range v.Nodes() {
		count[group{n.Spec.Role, n.Status.State, n.Spec.Availability}]++
	}
	for role := range model.RoleManager + 1 {
		for st := range model.NodeDown + 1 {
			for a := range model.AvailabilityDrain + 1 {
				s.Add(metrics.ClusterNodes, count[group{role, st, a}], role.String(), st.String(), a.String())
			}
		}
	}
}

func collectServices(s *metrics.Scrape, v *state.State) {
	for service := range v.Services() {
		if service.Removing || service.Spec.IsRun() { // each run would add series, and raise alerts
			continue
		}
		name, status := service.Spec.Name, orchestrator.StatusIn(v, service)
		unfinished := status.Desired - min(status.Completed, status.Desired)
		s.Add(metrics.ServiceTasksDesired, float64(unfinished), name)
		s.AddBool(metrics.ServiceUpdatePaused, release.Halted(service, status), name)
		collectBalancing(s, v, service.Spec)
		count := map[model.TaskState]float64{}
		for t := range v.Shared().TasksByService(service.ID) {
			if t.Desired <= model.DesireRunning && (t.Standalone() || !v.Shared().Lost(t)) {
				count[t.Status.State]++
			}
		}
		for st := range model.TaskOrphaned + 1 {
			if count[st] > 0 || st == model.TaskRunning {
				s.Add(metrics.ServiceTasks, count[st], name, st.String())
			}
		}
	}
}

func collectBalancing(s *metrics.Scrape, v *state.State, spec model.ServiceSpec) {
	if !spec.HasBalancing() {
		return
	}
	unmet := 0.0
	for n := range v.Nodes() {
		if n.Status.State == model.NodeReady && spec.CannotBalance(n.Description) != "" {
			unmet++
		}
	}
	s.Add(metrics.ServiceBalancing, unmet,
		spec.Name, spec.Affinity.String(), strings.Join(spec.Prefer, ","), spec.Balance.String())
}

func collectAdminCerts(s *metrics.Scrape, v *state.State) {
	for _, c := range findings.WatchedCerts(v, time.Now()) {
		s.Add(metrics.AdminCertificateExpiry, float64(c.Expires.Unix()), c.Name)
		s.Add(metrics.AdminCertificateStart, float64(c.Meta.CreatedAt.Unix()), c.Name)
	}
}

func collectNetworks(s *metrics.Scrape, v *state.State) {
	for n := range v.Networks() {
		if len(n.Subnets) == 0 {
			continue
		}
		room := v.Room(n)
		s.Add(metrics.NetworkAddresses, room.Used, n.Spec.Name, "used")
		s.Add(metrics.NetworkAddresses, room.Free, n.Spec.Name, "free")
	}
}

// timedFS measures the fsyncs of its files.
type timedFS struct {
	vfs.FS
	syncs *metrics.Histogram
}

func (fs timedFS) Create(name string) (vfs.File, error) { return fs.timed(fs.FS.Create(name)) }
func (fs timedFS) Open(name string) (vfs.File, error)   { return fs.timed(fs.FS.Open(name)) }

func (fs timedFS) timed(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return timedFile{f, fs.syncs}, nil
}

type timedFile struct {
	vfs.File
	syncs *metrics.Histogram
}

func (f timedFile) Sync() error {
	defer f.syncs.Since(time.Now())
	return f.File.Sync()
}
