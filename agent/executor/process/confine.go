package process

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/linux/procfs"
	"github.com/swarmnet/swarmnet/model"
)

// Policy has a node's settings for all its workloads.
type Policy struct {
	// Cgroup is the parent of the workloads' cgroups. If it is empty, they get none, and limits are refused.
	Cgroup cgroup.Group
	// Containers runs the workloads with an image. It may be nil if there are none.
	Containers *containerd.Engine
	// Logs keeps the output of the workloads.
	Logs LogStore
	// Hidden are absolute paths that workloads see as empty.
	Hidden []string
	// DockerSockets is nil if the daemon does not serve Docker's API.
	DockerSockets *DockerSockets
	// Privileges and Ulimits are defaults. A workload's own take precedence.
	Privileges model.Privileges
	Ulimits    []model.Ulimit
}

// confinement has the settings of each process that a shim starts. See enter.
type confinement struct {
	Cgroup          cgroup.Group
	Limits          model.Limits
	Ulimits         []model.Ulimit
	OOMScoreAdj     int
	DefaultOOMScore int    // counts if OOMScoreAdj is 0
	DefaultPids     uint64 // counts if Limits.Pids is 0
	Dropped, Added  uint64 // capabilities; Added are those that the workload asks for by name
	NoNewPrivileges bool
	// Settings is as in executor.Spec. It is empty in the files of a daemon of feature level 3 or lower.
	Settings model.TaskSpec `json:",omitzero"`
}

// defaultPidsPercent is the share of the host's process ids that a workload gets by default, as a systemd unit does.
const defaultPidsPercent = 15

// effectiveLimits returns the limits with their defaults.
func (c confinement) effectiveLimits() model.Limits {
	c.Limits.Pids = cmp.Or(c.Limits.Pids, c.DefaultPids)
	return c.Limits
}

// confine combines the policy with the settings of a workload.
func (p Policy) confine(spec executor.Spec) (confinement, error) {
	c := confinement{
		Limits: spec.Limits, Ulimits: slices.Clone(spec.Ulimits), OOMScoreAdj: spec.OOMScoreAdj,
		DefaultOOMScore: defaultOOMScore(spec.Settings.Resources.Reservations.MemoryBytes),
		Settings:        spec.Settings,
		Dropped:         ^spec.Privileges.Capabilities(p.Privileges.Capabilities(^uint64(0))),
		Added:           model.CapabilitySet(spec.Privileges.CapAdd),
		NoNewPrivileges: *cmp.Or(spec.Privileges.NoNewPrivileges, p.Privileges.NoNewPrivileges, new(false)),
	}
	for _, u := range append(slices.Clip(p.Ulimits), defaultFileLimit()) {
		if !slices.ContainsFunc(c.Ulimits, func(o model.Ulimit) bool { return o.Name == u.Name }) {
			c.Ulimits = append(c.Ulimits, u)
		}
	}
	if slices.Contains(p.Cgroup.Controllers(), "pids") {
		_, hostPids := procfs.PIDs()
		c.DefaultPids = hostPids * defaultPidsPercent / 100
	}
	// A privileged container may run containers of its own, which need their controllers while the daemon restarts.
	leavesUnit := spec.Container != nil && spec.Container.HostAccess.Privileged && p.Cgroup.LosesControllers()
	if leavesUnit || spec.Container != nil && p.Cgroup.ForRuntime() == "" { // runc makes its cgroup elsewhere
		if spec.Limits.MemoryBytes != 0 && cgroup.MemoryDisabled() {
			return c, errors.New("this node cannot limit memory: " + cgroup.EnableMemory)
		}
		return c, nil
	}
	var err error
	c.Cgroup, err = p.Cgroup.Task(spec.ID, spec.Limits)
	return c, err
}

// createCgroup creates the workload's cgroup with its limits. A host that refuses only the defaults still runs it.
func (c confinement) createCgroup() error {
	if c.Cgroup.Create(c.effectiveLimits()) == nil {
		return nil
	}
	return c.cgroupError(c.Cgroup.Create(c.Limits))
}

// cgroupError returns err if the workload has limits. Otherwise it can run without its cgroup.
func (c confinement) cgroupError(err error) error {
	if err == nil || c.Limits == (model.Limits{}) {
		return nil
	}
	return fmt.Errorf("cannot set its limits: %w", err)
}

// recordedConfinement returns the confinement in a task's directory. It is written before the cgroup is created.
func recordedConfinement(dir string) confinement {
	var spec shimSpec
	_ = readJSON(filepath.Join(dir, specFile), &spec) // without the file there is no cgroup
	return spec.Confinement
}

// removeCgroup removes the cgroup of a task that has ended.
func removeCgroup(dir string) error {
	g := recordedConfinement(dir).Cgroup
	defer g.Prune()
	return g.Remove()
}

// restoreLimits sets the limits of an adopted workload again. The cgroup.Release of an older version has saved none.
func (e *Executor) restoreLimits(id model.TaskID) {
	c := recordedConfinement(e.dir(id))
	if len(e.cfg.Policy.Cgroup) == 0 || c.effectiveLimits() == (model.Limits{}) {
		return
	}
	if err := c.createCgroup(); err != nil {
		e.cfg.Logger.Error("a task may run without its limits", "task", model.ShortID(id), "err", err)
	}
}
