package model

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// TaskState is the observed state of a task. The states are ordered, and a task only moves to higher ones.
type TaskState uint8

const (
	TaskNew       TaskState = iota // created by the orchestrator
	TaskPending                    // has its addresses and waits for a node
	TaskAssigned                   // has a node
	TaskPreparing                  // its sandbox is being created
	TaskStarting                   // its process is being started
	TaskRunning                    // is running and, if it has a health check, healthy
	TaskComplete                   // ended by itself with exit status 0
	TaskShutdown                   // was stopped
	TaskFailed                     // ended by itself with another exit status, or could not start
	TaskRejected                   // its node cannot run it
	TaskOrphaned                   // given up while its node was away
)

// Terminal reports whether a task in this state never runs again.
func (s TaskState) Terminal() bool { return s >= TaskComplete }

// DesiredState is the state that the managers request for a task.
type DesiredState uint8

const (
	DesireReady    DesiredState = iota // prepare, but do not start yet
	DesireRunning                      // run
	DesireDraining                     // run, but accept no new connections
	DesireShutdown                     // stop
	DesireRemove                       // stop and delete
)

// RestartCondition determines after which ends a task is replaced.
type RestartCondition uint8

const (
	RestartAny RestartCondition = iota
	RestartOnFailure
	RestartNone
)

// RestartPolicy determines when an ended task is replaced.
type RestartPolicy struct {
	Condition   RestartCondition
	Delay       time.Duration
	MaxAttempts uint32        // 0: no limit
	Window      time.Duration // only attempts within this time count; 0: all
}

// HealthCheck describes the health check of a task. Exactly one of Command and TCPPort is set.
type HealthCheck struct {
	Command     []string // healthy if its exit status is 0
	TCPPort     uint16   // healthy if it accepts a connection
	HTTPPath    string   `json:",omitempty"` // with TCPPort: healthy if a GET has a status from 200 to 399
	Interval    time.Duration
	Timeout     time.Duration
	Retries     uint32
	StartPeriod time.Duration
	// ReportOnly means that an unhealthy process is not stopped, and that the checks go on. It is only for sandboxes.
	ReportOnly bool
	// StartInterval is the time between two checks in the start period. 0 means a time that grows from 0.1 s.
	StartInterval time.Duration `json:",omitzero"`
	// Defaults has the values that were filled in for the user. See WithImage.
	Defaults CheckDefaults `json:",omitzero"`
}

// HealthState is the result of the health checks of a running process.
type HealthState uint8

const (
	HealthNone     HealthState = iota // it has no check, or does not run
	HealthStarting                    // no check has succeeded yet
	Healthy                           // a check has succeeded, and fewer than Retries have failed since
	Unhealthy                         // Retries checks in a row have failed
)

// WithDefaults returns the health check with defaults in place of zero values that have no meaning.
func (h HealthCheck) WithDefaults() HealthCheck {
	h.Interval = cmp.Or(h.Interval, 5*time.Second)
	h.Timeout = cmp.Or(h.Timeout, 5*time.Second)
	h.Retries = cmp.Or(h.Retries, 3)
	return h
}

// DNSConfig has the settings of a task's resolver.
type DNSConfig struct {
	Servers []netip.Addr
	Search  []string
	Options []string
}

// HostEntry is an additional line of a task's hosts file.
type HostEntry struct {
	Name string
	Addr netip.Addr
}

// Placement restricts the nodes for tasks.
type Placement struct {
	Constraints []string // "node.labels.zone==a", "node.role!=manager", …
	MaxPerNode  uint32   // 0: no limit
	// Spread are keys such as "node.labels.zone". Tasks are spread evenly over the values of the first, and within each
	// value over those of the next.
	Spread []string
	// Platforms are those of the image, as OS/ARCHITECTURE. If there are any, a node must have one of them.
	// See PlacementPlatforms for 32-bit images.
	Platforms []string `json:",omitempty"`
}

// NodeRestarted is the TaskStatus.Err of a task that has ended together with its host.
const NodeRestarted = "node restarted"

// Managers below CauseLevel read these messages of a task's status.
const (
	ReadyMessage        = "ready to start" // it has its image and its sandbox
	ImageMissingMessage = "its image is missing"
)

// Succeeds reports whether the task is prepared beside an earlier task of its slot, and starts after that has ended.
// So both may have the same host ports and reservations.
func (t Task) Succeeds(earlier Task) bool {
	return t.Desired == DesireReady && t.Spec.Container != nil && t.ID != earlier.ID &&
		t.Service == earlier.Service && t.Slot == earlier.Slot && (t.Slot != 0 || t.Node == earlier.Node)
}

// TaskStatus is the observed status of a task.
type TaskStatus struct {
	State    TaskState
	At       time.Time
	Message  string
	Err      string
	ExitCode int
	PID      int
	Health   HealthState
	Cause    Cause `json:",omitzero"` // see Why
	// LocalBinds is set if the task has started with a writable bind mount of a file or folder on its node's own disk.
	LocalBinds bool `json:",omitempty"`
}

// Task is one replica of a service, or represents a sandbox that a user runs. See Standalone.
type Task struct {
	ID          TaskID
	Meta        Meta
	Service     ServiceID // empty for a sandbox outside services
	ServiceName string    // name at the task's creation; for a sandbox outside services, its own name
	Slot        uint32    // from 1; 0 for a global service
	Node        NodeID    // empty until placed
	Spec        TaskSpec
	SpecVersion uint64 // version of the service's spec from which the task was created
	Networks    []NetworkAttachment
	// Connected are further networks to which a user has connected this task, in the order of the commands.
	Connected []NetworkAttachment
	Ports     []PortSpec // the service's allocated ports
	Desired   DesiredState
	Status    TaskStatus
	// NotBefore is the earliest start time of a task during its restart delay. Zero means at once.
	NotBefore time.Time
	// Balanced is the revision in which the task's load balancing last changed, and BalancedAt the time. This happens
	// when the task starts to run, or must no longer get new connections. 0 means that neither has happened. A node's
	// balancers have applied the change if its Node.Applied is at least Balanced.
	Balanced   uint64
	BalancedAt time.Time
	// Note is a remark of the managers on how the task was stopped, or empty.
	Note string
	// StopReason says why the managers have stopped the task. It is empty if the task has ended by itself.
	StopReason string `json:",omitempty"`
	// Member is the external service that a sandbox outside services has joined. It applies to the networks that both
	// are on.
	Member ServiceID
	// Displaced is set if a rebalance replaces the task, to get its successor onto another node.
	Displaced bool
	// ServiceLabels are those of the service at the task's creation, if Spec.Templates is set.
	ServiceLabels map[string]string `json:",omitempty"`
	// Attempts counts deleted tasks with the same slot and SpecVersion. Each is counted in only one task.
	Attempts []Attempts `json:",omitempty"`
	// Generations has VolumeReport.Generation for the volumes that the managers have chosen for the task.
	Generations map[string]uint64 `json:",omitempty"`
	// Owner is the task whose network namespace the task of a sidecar shares. It never changes.
	Owner TaskID `json:",omitempty"`
	// Tied is set if the task waits for a lost or drained node, because a bind mount has data that no other node has.
	Tied bool `json:",omitempty"`
	// Untied is set if it does not wait although it has volumes, because its successor needs none of their files.
	Untied bool `json:",omitempty"`
	// NewFolders are sources of bind mounts that its node creates, because the slot has left no data in them behind.
	NewFolders []Folder `json:",omitempty"`
}

// Attempts counts tasks that have ended by themselves.
type Attempts struct {
	Count uint64
	Last  time.Time // end of the last of them
}

// CountedAttempts returns the attempts that a task adds to its slot's count at a time: Attempts, and the task if it has
// ended by itself. It leaves out those before the restart window.
func (t *Task) CountedAttempts(now time.Time) []Attempts {
	all := slices.Clone(t.Attempts)
	s := t.Status.State
	if s.Terminal() && s != TaskShutdown && s != TaskOrphaned && t.Status.Why().Code != CauseNodeRestarted {
		all = append(all, Attempts{Count: 1, Last: t.Meta.UpdatedAt})
	}
	window := t.Spec.Restart.Window
	return slices.DeleteFunc(all, func(a Attempts) bool { return window != 0 && !a.Last.Add(window).After(now) })
}

// Standalone reports whether the task represents a sandbox that a user runs on its node, with endpoints on the
// cluster's networks. Such a task belongs to no service. It has the sandbox's id and no slot, and never moves.
func (t Task) Standalone() bool { return t.Service == "" && t.Slot == 0 }

// Attachments returns all networks of the task: Networks and Connected.
func (t Task) Attachments() []NetworkAttachment {
	return append(slices.Clip(t.Networks), t.Connected...)
}

// In returns the service whose connections the task accepts, or "". This is the task's own service or the one that it
// has joined.
func (t Task) In() ServiceID {
	if t.Member != "" {
		return t.Member
	}
	return t.Service
}

// Name returns the task's name: SERVICE.SLOT.ID, or SERVICE.NODE.ID for a global service. A sandbox outside services
// has its own name.
func (t Task) Name() string {
	if t.Standalone() {
		return t.ServiceName
	}
	if t.Slot == 0 {
		return t.ServiceName + "." + string(t.Node) + "." + string(t.ID)
	}
	return t.ServiceName + "." + strconv.FormatUint(uint64(t.Slot), 10) + "." + string(t.ID)
}

// ShortName returns the name in tables: SERVICE.SLOT, or SERVICE.NODE with the node's short id.
func (t Task) ShortName() string {
	switch {
	case t.Standalone():
		return t.Name()
	case t.Slot != 0:
		return t.SlotName()
	}
	return t.ServiceName + "." + ShortID(t.Node)
}

// Wanted reports whether the task should run, now or as soon as possible.
func (t Task) Wanted() bool { return t.Desired <= DesireRunning && !t.Status.State.Terminal() }

func (t Task) String() string {
	if t.Standalone() {
		return fmt.Sprintf("sandbox %s state=%s", t.ServiceName, t.Status.State)
	}
	return fmt.Sprintf("task %s.%d desired=%s state=%s", t.ServiceName, t.Slot, t.Desired, t.Status.State)
}

// DefaultStopGracePeriod is the time between the stop signal and SIGKILL if a task's spec has none.
const DefaultStopGracePeriod = 10 * time.Second

// TaskSpec describes a task's process and its environment.
type TaskSpec struct {
	Command         []string
	Env             []string // KEY=VALUE
	Dir             string
	Hostname        string
	Labels          map[string]string
	DNS             DNSConfig
	Hosts           []HostEntry
	Restart         RestartPolicy
	Placement       Placement
	Health          *HealthCheck
	StopSignal      string
	StopGracePeriod time.Duration
	ForceUpdate     uint64 // increased to replace the tasks without any other change
	User            string // NAME|UID[:GROUP|GID]; empty: the image's user, or else the daemon's
	Stdin           bool   // standard input stays open for clients that attach
	TTY             bool   // the process runs on a terminal
	Resources       TaskResources
	Ulimits         []Ulimit
	Sysctls         map[string]string // see SysctlNamespace
	Privileges      Privileges
	Mounts          []Mount
	OOMScoreAdj     int // from -1000 to 1000; if the node runs out of memory, a high score is killed first
	// Container is nil if Command runs on the files of the node.
	Container *Container
	NodeLoss  NodeLossPolicy // only for tasks of services
	Secrets   []SecretRef    `json:",omitempty"` // also configs; only for tasks of services
	// Templates allows Docker's templates wherever a placeholder may stand. See UsesTemplates.
	Templates bool `json:",omitzero"`
	// NetworkMode takes the place of a service's networks: "none" for loopback alone, or SidecarPrefix and a name.
	NetworkMode string `json:",omitempty"`
	// ReportUnhealthy keeps an unhealthy task of a service running, as the last choice for new connections.
	ReportUnhealthy bool `json:",omitzero"`
	// RunOf is nil unless the task is that of a run.
	RunOf *RunOf `json:",omitempty"`
}

// Validate checks the spec without knowledge of other objects.
func (t TaskSpec) Validate() error {
	if !t.runnable() {
		return errors.New("a service needs a command: give it after --")
	}
	for _, e := range t.Env {
		if strings.IndexByte(e, '=') < 1 || strings.IndexByte(e, 0) >= 0 {
			return fmt.Errorf("environment %q is not possible: write it KEY=VALUE", e)
		}
	}
	if t.Hostname != "" {
		if err := checkName("host", t.Hostname, 63, true); err != nil {
			return err
		}
	}
	if err := checkLabels(t.Labels); err != nil {
		return err
	}
	for _, c := range t.Placement.Constraints {
		if _, err := parseConstraint(c, strings.TrimSpace); err != nil {
			return err
		}
	}
	for _, p := range t.Placement.Platforms {
		if err := ValidatePlatform(p); err != nil {
			return err
		}
	}
	for _, h := range t.Hosts {
		if h.Name == "" {
			return errors.New("an extra host needs a name: write it NAME:ADDRESS")
		}
		if err := validAddrs("extra host "+h.Name, []netip.Addr{h.Addr}); err != nil {
			return err
		}
	}
	if err := validAddrs("a DNS server", t.DNS.Servers); err != nil {
		return err
	}
	switch {
	case t.Restart.Condition > RestartNone:
		return fmt.Errorf("restart condition %s does not exist: any, on-failure and none do", t.Restart.Condition)
	case t.Restart.Delay < 0 || t.Restart.Window < 0 || t.StopGracePeriod < 0:
		return errors.New("the times of a task cannot be negative")
	}
	err := cmp.Or(t.Placement.validateSpread(), t.validateConfinement(), t.validateContainer(), t.NodeLoss.validate())
	if err != nil {
		return err
	}
	if err := t.validateSecrets(); err != nil {
		return err
	}
	if t.Health != nil {
		return t.Health.Validate()
	}
	return nil
}

// CheckDefaults has the defaults for those fields of a HealthCheck that the user has not set. They are values and not
// flags, so that a client that does not know them can still change a field.
type CheckDefaults struct {
	Interval, Timeout time.Duration
	Retries           uint32
}

// WithImage returns the check with the image's value for each field that the user has not set.
func (h HealthCheck) WithImage(image ImageCheck) HealthCheck {
	inherit(&h.Interval, h.Defaults.Interval, image.Interval)
	inherit(&h.Timeout, h.Defaults.Timeout, image.Timeout)
	inherit(&h.Retries, h.Defaults.Retries, image.Retries)
	inherit(&h.StartPeriod, 0, image.StartPeriod)
	inherit(&h.StartInterval, 0, image.StartInterval)
	return h
}

func inherit[T comparable](field *T, unset, image T) {
	if *field == unset {
		*field = cmp.Or(image, unset)
	}
}

// OnlyAddsCheckDefaults reports whether t is old with HealthCheck.Defaults. Specs from before feature level 5 lack
// these, which is no reason to replace their tasks.
func (t TaskSpec) OnlyAddsCheckDefaults(old TaskSpec) bool {
	if t.Health == nil {
		return false
	}
	t.Health = new(*t.Health)
	t.Health.Defaults = CheckDefaults{}
	return reflect.DeepEqual(t, old)
}

// ValidateResolver returns an error for a setting that does not fit into one line of hosts or resolv.conf. It is for
// new specs, and not part of Validate, because stored specs may have such settings.
func (t TaskSpec) ValidateResolver() (err error) {
	check := func(what string, texts ...string) {
		for _, text := range texts {
			if err == nil && strings.ContainsFunc(text, unicode.IsControl) {
				err = fmt.Errorf("%s %q has a line break or another control character: leave it out", what, text)
			}
		}
	}
	for _, h := range t.Hosts {
		check("extra host", h.Name, h.Addr.String())
	}
	for _, a := range t.DNS.Servers {
		check("DNS server", a.String())
	}
	check("DNS search domain", t.DNS.Search...)
	check("DNS option", t.DNS.Options...)
	return err
}

// Ailing reports whether a task is unhealthy, and its node lets it keep running.
func (s TaskStatus) Ailing() bool { return !s.State.Terminal() && s.Cause.Code == CauseUnhealthy }

// Unkillable reports whether a task no longer works, but cannot end. See CauseUnkillable.
func (s TaskStatus) Unkillable() bool { return !s.State.Terminal() && s.Cause.Code == CauseUnkillable }
