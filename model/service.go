package model

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// ServiceMode determines the number of tasks of a service.
type ServiceMode uint8

const (
	Replicated    ServiceMode = iota // a given number
	Global                           // one on every node that meets the constraints
	External                         // none: sandboxes that users run on the nodes join it
	ReplicatedJob                    // a given number must succeed
	GlobalJob                        // one must succeed on every node that meets the constraints
)

// HasSlots reports whether the service has Replicas slots, each with a task.
func (m ServiceMode) HasSlots() bool { return m == Replicated || m == ReplicatedJob }

// PerNode reports whether the service has a task for each node that may run it.
func (m ServiceMode) PerNode() bool { return m == Global || m == GlobalJob }

// IsJob reports whether the service's tasks are meant to end.
func (m ServiceMode) IsJob() bool { return m == ReplicatedJob || m == GlobalJob }

// OwnsTasks reports whether the managers create the service's tasks. Otherwise sandboxes join it.
func (m ServiceMode) OwnsTasks() bool { return m != External }

// EndpointMode determines the addresses to which a service's name resolves.
type EndpointMode uint8

const (
	EndpointVIP   EndpointMode = iota // one virtual address, load-balanced in the client's sandbox
	EndpointDNSRR                     // the addresses of the tasks
)

// NetworkAttachment requests an endpoint on a network.
type NetworkAttachment struct {
	Network NetworkID
	Aliases []string
	// EndpointSettings are only for sandboxes that users run. Tasks of services have none.
	EndpointSettings
	// ChosenAddrs are the addresses of a service's only task, at most one of each family.
	ChosenAddrs []netip.Addr `json:",omitempty"`
}

// UpdateOrder determines whether an update first starts the new task or first stops the old one.
type UpdateOrder uint8

const (
	StopFirst UpdateOrder = iota
	StartFirst
)

// FailureAction is the reaction of an update to failing tasks.
type FailureAction uint8

const (
	FailurePause FailureAction = iota
	FailureContinue
	FailureRollback
)

// UpdateConfig has the settings for rolling out a change of the spec.
type UpdateConfig struct {
	Parallelism     uint32 // 0: all at once
	Delay           time.Duration
	Order           UpdateOrder
	FailureAction   FailureAction
	Monitor         time.Duration // time for which a new task is watched for failure
	MaxFailureRatio float64
}

// ServiceSpec has the user's settings of a service.
type ServiceSpec struct {
	Name         string
	Labels       map[string]string
	Mode         ServiceMode
	Replicas     uint32 // only if the mode HasSlots
	Task         TaskSpec
	Networks     []NetworkAttachment
	EndpointMode EndpointMode
	Ports        []PortSpec
	Update       UpdateConfig
	Rollback     UpdateConfig
	// AllowFrom is the service's policy. If it is not empty, the tasks accept only these sources and each other. See
	// ParseSource.
	AllowFrom []string
	// AllowTo is the service's egress policy. If it is not empty, the tasks connect only to their networks and to these
	// destinations. See ParseDestination and NoDestination.
	AllowTo []string `json:",omitempty"`
	// KeepAddresses gives each task the addresses of the task before it in its slot. It is only for Replicated.
	KeepAddresses bool
	// MaxConcurrent is the number of tasks of a ReplicatedJob that run at the same time. 0 means all.
	MaxConcurrent uint32 `json:",omitzero"`
	// DrainDelay is the least time for which a task runs on after it has stopped getting new connections. 0 means
	// DefaultDrainDelay.
	DrainDelay time.Duration `json:",omitzero"`
	// Affinity, Prefer and Balance determine the task of a new connection to a virtual address or a port on the mesh.
	// Prefer has PreferLocal and entries of the form node.labels.KEY, nearest first: see Distance. Affinity and Balance
	// choose among the nearest tasks that accept connections.
	Affinity Affinity `json:",omitzero"`
	Prefer   []string `json:",omitempty"`
	Balance  Balance  `json:",omitzero"`
	// DockerForm records how a client of Docker's API has written the spec. It has no effect on the service.
	DockerForm string `json:"-"`
}

// DefaultServiceSpec returns the default settings of a service.
func DefaultServiceSpec() ServiceSpec {
	rollout := UpdateConfig{Parallelism: 1, Monitor: 5 * time.Second}
	return ServiceSpec{
		Replicas: 1,
		Task:     TaskSpec{Restart: RestartPolicy{Delay: 5 * time.Second}, StopGracePeriod: DefaultStopGracePeriod},
		Update:   rollout,
		Rollback: rollout,
	}
}

// VIP is the virtual address of a service on one network.
type VIP struct {
	Network NetworkID
	Addr    netip.Addr
}

// UpdateState is the phase of an update.
type UpdateState uint8

const (
	UpdateNone UpdateState = iota
	UpdateRunning
	UpdatePaused
	UpdateCompleted
	UpdateRollingBack
	UpdateRollbackPaused
	UpdateRolledBack
)

// UpdateStatus is the progress of an update.
type UpdateStatus struct {
	State     UpdateState
	Started   time.Time
	Completed time.Time
	Message   string
	// SpecVersion is that with which the rollout began. It is 0 below SlotLevel.
	SpecVersion uint64 `json:",omitzero"`
	Cause       Cause  `json:",omitzero"` // see Rebalancing
}

// Settled reports whether no rollout is under way or paused.
func (u UpdateStatus) Settled() bool {
	return u.State == UpdateNone || u.State == UpdateCompleted || u.State == UpdateRolledBack
}

// ServiceStatus is the progress of a service towards its current spec. It is computed and not stored.
type ServiceStatus struct {
	// Converged is set if each slot has a task of the current spec that is ready or has succeeded, no other task runs,
	// no rollout is in progress, all connected nodes have applied the service, and each port is published on some node.
	Converged bool
	Running   uint32 // running tasks
	Desired   uint32 // tasks that should run
	Updated   uint32 // running tasks that the current update does not replace any more
	Nodes     uint32 // connected nodes
	Answering uint32 // connected nodes that have applied names, virtual addresses and published ports
	Completed uint32 `json:",omitzero"` // slots whose task has succeeded
	// Problems are the reasons why the service has not converged. There is a maximum number of them.
	Problems []ServiceProblem
	// Warnings are about the service's volumes. Only the answer to a change has them.
	Warnings []string `json:",omitempty"`
	// Notes name settings that may not do what the user expects. Only the answer to the change that has caused a note
	// has it.
	Notes []string `json:",omitempty"`
}

// JobFailed begins the reason of a ServiceProblem if all tasks of a job have ended for good, and some have failed.
const JobFailed = "the job has failed"

// ServiceProblem is a reason why a service has not converged. The task or the node may be empty.
type ServiceProblem struct {
	Reason    string
	Failed    bool // otherwise the task or node only needs more time
	Task      TaskID
	TaskName  string
	TaskState TaskState
	Node      NodeID
	NodeName  string
	Cause     Cause `json:",omitzero"` // see Why
}

// Service is a group of equal tasks with a common name.
type Service struct {
	ID       ServiceID
	Meta     Meta
	Spec     ServiceSpec
	Previous *ServiceSpec // the spec that a rollback returns to
	// Replaced is the spec before the last change, if Previous is another one. Only Docker's API shows it.
	Replaced *ServiceSpec `json:"-" inspect:"-"`
	// AwaitsCompanions lets the first tasks wait a moment for services that may share their new volumes.
	AwaitsCompanions bool `json:"-" inspect:"-"`
	// SpecVersion counts the changes of Spec. Each task has the version from which it was created.
	SpecVersion uint64
	VIPs        []VIP      // allocated
	Ports       []PortSpec // allocated: Published is never 0
	// Allocated is the last SpecVersion for which VIPs and Ports are complete.
	Allocated uint64
	Update    UpdateStatus
	// Removing is set while the service is being removed. It is deleted after its tasks have stopped.
	Removing bool
	// SpecUpdated is the revision in which Spec was last changed. It is 0 below feature level 2.
	SpecUpdated uint64
	// Finished are the slots that have finished the present run of a ReplicatedJob, and whose tasks were deleted. They
	// are in ascending order.
	Finished []FinishedSlots `json:",omitempty"`
	// Retired are the ports in ingress mode that the service has given up, oldest first. Their open connections continue.
	// Only tasks that were created up to the revision RetiredAfter can have any, so the list is cleared after their end.
	Retired      []PortSpec `json:",omitempty"`
	RetiredAfter uint64     `json:"-" inspect:"-"`
}

// FinishedSlots are consecutive slots of a job with the same result.
type FinishedSlots struct {
	First, Last uint32
	Failed      bool
}

// On reports whether the service is on the network.
func (s Service) On(n NetworkID) bool {
	for _, a := range s.Spec.Networks {
		if a.Network == n {
			return true
		}
	}
	return false
}

// VIPOn returns the service's virtual addresses on a network.
func (s Service) VIPOn(n NetworkID) []netip.Addr {
	var out []netip.Addr
	for _, v := range s.VIPs {
		if v.Network == n {
			out = append(out, v.Addr)
		}
	}
	return out
}

// OnMesh reports whether the routing mesh may have connections to the service's tasks.
func (s Service) OnMesh() bool {
	return len(s.Retired) > 0 || slices.ContainsFunc(s.Ports, func(p PortSpec) bool { return p.Mode == PublishIngress })
}

// IngressPorts returns the allocated ports in ingress mode.
func (s Service) IngressPorts() []PortSpec {
	var out []PortSpec
	for _, p := range s.Ports {
		if p.Mode == PublishIngress {
			out = append(out, p)
		}
	}
	return out
}

func (s Service) String() string {
	ports := make([]string, len(s.Ports))
	for i, p := range s.Ports {
		ports[i] = p.String()
	}
	out := fmt.Sprintf("service %s mode=%s", s.Spec.Name, s.Spec.Mode)
	if s.Spec.Mode.HasSlots() {
		out += fmt.Sprintf(" replicas=%d", s.Spec.Replicas)
	}
	for _, v := range s.VIPs {
		out += " vip=" + v.Addr.String()
	}
	if len(ports) > 0 {
		out += " ports=" + strings.Join(ports, ",")
	}
	return out
}

// MaxReplicas is the maximum number of replicas of a service.
const MaxReplicas = 100_000

// Validate checks the spec without knowledge of other objects. Networks must already be ids.
func (s ServiceSpec) Validate() error {
	if err := checkName("service", s.Name, 63, false); err != nil {
		return err
	}
	if err := checkLabels(s.Labels); err != nil {
		return err
	}
	switch {
	case s.Mode > GlobalJob:
		return fmt.Errorf("service mode %s does not exist: %s do", s.Mode, strings.Join(serviceModeNames, ", "))
	case s.MaxConcurrent != 0 && s.Mode != ReplicatedJob:
		return errors.New("only a replicated job takes a maximum of concurrent tasks: add --mode replicated-job")
	case s.Mode.PerNode() && s.Replicas != 0:
		return errors.New("a global service runs one task on every node: it takes no number of replicas")
	case s.Mode.PerNode() && len(s.Task.Placement.Spread) > 0:
		return errors.New("a global service runs one task on every node: it takes no placement preference")
	case s.Task.Health != nil && s.Task.Health.ReportOnly:
		return errors.New("a service replaces its unhealthy tasks: only a container's health check can be report-only")
	case s.Replicas > MaxReplicas:
		return fmt.Errorf("%d replicas are too many: at most %d are possible", s.Replicas, MaxReplicas)
	case s.DrainDelay < 0 || s.DrainDelay > MaxDrainDelay:
		return fmt.Errorf("a drain delay of %s is not possible: expected a time from 0s to 24h", s.DrainDelay)
	case s.DrainDelay != 0 && !s.Mode.OwnsTasks():
		return errors.New("the managers do not stop the containers of an external service: it takes no drain delay")
	case s.EndpointMode > EndpointDNSRR:
		return fmt.Errorf("endpoint mode %s does not exist: vip and dnsrr do", s.EndpointMode)
	}
	if err := s.validateNetworkMode(); err != nil {
		return err
	}
	seen := map[NetworkID]bool{}
	for _, n := range s.Networks {
		if seen[n.Network] {
			return fmt.Errorf("network %s is named twice: a task has one endpoint on a network", ShortID(n.Network))
		}
		seen[n.Network] = true
		for _, a := range n.Aliases {
			if err := checkName("alias", a, 63, true); err != nil {
				return err
			}
		}
	}
	if err := cmp.Or(s.validatePorts(), s.validatePolicy(), s.validateEgress(), s.validateBalancing()); err != nil {
		return err
	}
	if err := cmp.Or(s.validateChosen(), s.validateRun()); err != nil {
		return err
	}
	if !s.Mode.OwnsTasks() {
		return s.validateExternal()
	}
	if err := s.Update.validate(); err != nil {
		return err
	}
	if err := s.Rollback.validate(); err != nil {
		return err
	}
	if s.KeepAddresses && (s.Mode != Replicated || len(s.Networks) == 0 || OnHost(s.Networks)) {
		return errors.New("only a replicated service on an overlay network can keep its addresses")
	}
	if OnHost(s.Networks) && s.Task.hasNetSysctl() {
		return errors.New("a net.* sysctl of a service on network host would change its hosts: leave it out, or choose another network")
	}
	sample := s.sampleTask()
	if strings.Contains(sample.Hostname, "{{") {
		return fmt.Errorf("host name %q has an unknown placeholder: there are %s", s.Task.Hostname, placeholders)
	}
	return sample.Validate()
}

// validateExternal checks the settings that are different for an external service, which has no tasks of its own.
func (s ServiceSpec) validateExternal() error {
	switch {
	case s.Replicas != 0:
		return errors.New("an external service has as many tasks as containers have joined it: it takes no number of replicas")
	case len(s.Task.Command) > 0 || s.Task.Container != nil:
		return errors.New("an external service has no tasks of its own, so it takes no command: containers join it by their label swarmnet.service=NAME")
	case len(s.Networks) == 0:
		return &FieldError{"networks", "an external service needs an attachable network on which containers join it"}
	}
	for _, p := range s.Ports {
		if p.Mode == PublishHost {
			return fmt.Errorf("port %s asks for the host mode, and the nodes of an external service's containers are not the managers' to choose: publish it with the container", p)
		}
	}
	return nil
}

func (u UpdateConfig) validate() error {
	switch {
	case u.Delay < 0 || u.Monitor < 0:
		return errors.New("the times of an update cannot be negative")
	case !(u.MaxFailureRatio >= 0 && u.MaxFailureRatio <= 1):
		return fmt.Errorf("failure ratio %g is not possible: expected a number from 0 to 1", u.MaxFailureRatio)
	case u.Order > StartFirst:
		return fmt.Errorf("update order %s does not exist: stop-first and start-first do", u.Order)
	case u.FailureAction > FailureRollback:
		return fmt.Errorf("failure action %s does not exist: pause, continue and rollback do", u.FailureAction)
	}
	return nil
}
