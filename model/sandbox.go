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

// NetworkMode determines the network stack of a sandbox.
type NetworkMode uint8

const (
	ModeNetworks NetworkMode = iota // its own stack, with an endpoint on each of its networks
	ModeNone                        // its own stack with only loopback, until it is connected to a network
	ModeHost                        // the host's stack
	ModeShared                      // another sandbox's stack: `--network container:NAME`
)

// ResolverAddr is the address of the resolver in every sandbox.
const ResolverAddr = "127.0.0.11:53"

// SandboxState is the state of a sandbox that a user runs.
type SandboxState uint8

const (
	SandboxCreated    SandboxState = iota // not started yet
	SandboxRunning                        // its process is running
	SandboxRestarting                     // its process ended and will be started again
	SandboxExited                         // its process has ended, by itself or by a stop
)

// SandboxSpec has the user's settings of a sandbox on one node, as in `swarmnet run`.
type SandboxSpec struct {
	Name string // empty: chosen automatically
	Task TaskSpec
	Mode NetworkMode
	// SharedWith is the sandbox that provides the stack in ModeShared.
	SharedWith TaskID
	// Networks are its endpoints in ModeNetworks. They may change while the sandbox runs.
	Networks []NetworkAttachment
	// Ports are published in host mode. Port ranges are expanded to single ports. Published 0 means that the port is
	// chosen at each start.
	Ports []PortSpec
	// AutoRemove removes the sandbox when its process has ended and is not restarted.
	AutoRemove bool
	// StartWithDaemon starts the sandbox with the daemon even if it was stopped. This is the restart policy `always`.
	StartWithDaemon bool
	// Links are aliases that only this sandbox resolves, as NAME:ALIAS.
	Links []string `json:",omitempty"`
	// DeviceRules allow devices by their numbers: see ParseDeviceRule.
	DeviceRules []string `json:",omitempty"`
	// TmpfsOptions has additional options of tmpfs mounts by their targets, separated by commas.
	TmpfsOptions map[string]string `json:",omitempty"`
	// DockerForm records how a client of Docker's API has written the spec. It has no effect on the sandbox.
	DockerForm string `json:",omitempty" inspect:"-"`
}

// Sandbox is a sandbox that a user runs on one node, with one process. Its id has the same format as a task's. So the
// executor, the resolver and the kernel's sandboxes treat it like a task.
type Sandbox struct {
	ID   TaskID
	Meta Meta
	Spec SandboxSpec
	// Wanted is the last request: true after run and start, false after stop.
	Wanted bool
	// Endpoints are its attachments and their addresses, in the order of Spec.Networks. While it is stopped, another
	// sandbox may take the addresses.
	Endpoints []Endpoint
	// Ports are the current published ports. Published is never 0.
	Ports    []PortSpec
	State    SandboxState
	Restarts uint32
	Status   TaskStatus
	Started  time.Time
	Finished time.Time
	Paused   bool `json:",omitzero"` // read from the kernel for each answer of the API
	// Adoption is set if another program has made the network namespace.
	Adoption *Adoption `json:",omitempty"`
	// ServiceID is set if the sandbox stands for a task of that service.
	ServiceID ServiceID `json:"-"`
}

func (s Sandbox) String() string {
	return fmt.Sprintf("sandbox %s mode=%s state=%s", s.Spec.Name, s.Spec.Mode, s.State)
}

// FirstLocalSwitch is the first number for bridges of node-local networks in the fabric. These have no VXLAN device, so
// their numbers are above every VNI.
const FirstLocalSwitch VNI = MaxVNI + 1

// Local reports whether v is the number of a node-local network's bridge.
func (v VNI) Local() bool { return v > MaxVNI }

// EndpointSettings are the user's settings of one attachment.
type EndpointSettings struct {
	Addrs []netip.Addr // fixed addresses, at most one of each family
	MAC   MAC          // zero: derived from the address
	// GatewayPriority selects the network with the default route. The highest wins: see DefaultRouteNetwork.
	GatewayPriority int
}

// Adoption describes a sandbox in a network namespace that another program, usually a container engine, has made and
// will end. The sandbox has no command. It is removed with its last claim.
type Adoption struct {
	// Netns is the path at which the other program keeps the namespace.
	Netns string
	// Resolver means that the engine has a resolver at ResolverAddr. It gets the queries for names that are not ours.
	Resolver bool
	Claims   []Claim
}

// Claim is an engine's request for one endpoint of an adopted sandbox. Owner and Key identify it on the node.
type Claim struct {
	Owner, Key string
	Network    NetworkID
	// Ports are published while the claim exists. With PortsHeld, the node leaves it to the engine to bind them.
	Ports     []PortSpec
	PortsHeld bool
	// Moving means that the engine is moving the interface into the namespace or out of it. The node does not change
	// the interface meanwhile.
	Moving bool
}

// Moving reports whether the engine is moving any interface.
func (a Adoption) Moving() bool {
	return slices.ContainsFunc(a.Claims, func(c Claim) bool { return c.Moving })
}

// On returns the claim on a network, or the zero Claim.
func (a Adoption) On(network NetworkID) Claim {
	for _, c := range a.Claims {
		if c.Network == network {
			return c
		}
	}
	return Claim{}
}

// ValidateSandboxName checks the name of a sandbox. It must be a valid DNS name, because other sandboxes resolve it.
func ValidateSandboxName(name string) error { return checkName("sandbox", name, 63, true) }

// Validate checks the spec without knowledge of other objects. Networks must already be ids.
func (s SandboxSpec) Validate() error {
	if s.Name != "" {
		if err := checkName("container", s.Name, longestLocalName, true); err != nil {
			return err
		}
	}
	if !s.Task.runnable() {
		return errors.New("a container needs a command or an image, as in `swarmnet run nginx:alpine`")
	}
	if s.Task.NetworkMode != "" {
		return errors.New("the network mode of a task's spec is for services: set the mode of the container")
	}
	if err := s.validateMode(); err != nil {
		return err
	}
	seen := map[NetworkID]bool{}
	for _, n := range s.Networks {
		if seen[n.Network] {
			return fmt.Errorf("network %s is named twice: a container has one endpoint on a network",
				ShortID(n.Network))
		}
		seen[n.Network] = true
		if err := n.ValidateLocal(); err != nil {
			return err
		}
	}
	if err := s.validateLinks(); err != nil {
		return err
	}
	byNumber := map[uint16][]PortSpec{}
	for _, p := range s.Ports {
		switch {
		case p.Target == 0:
			return errors.New("a published port needs the port of the container: write it PUBLISHED:TARGET")
		case p.Protocol != TCP && p.Protocol != UDP:
			return fmt.Errorf("port %s: a container publishes tcp and udp alone", p)
		case p.PublishedTo != 0 && p.PublishedTo <= p.Published:
			return fmt.Errorf("the ports from %d to %d are none: the first must be the lower one", p.Published, p.PublishedTo)
		case p.Mode != PublishHost || p.IsPrivate():
			return fmt.Errorf("port %s asks for the routing mesh, which is for services: a container publishes on its own node", p)
		}
		for _, q := range byNumber[p.Published] {
			if p.Clashes(q) {
				return fmt.Errorf("port %d/%s is published twice, as %s and as %s: give one of them another port", p.Published, p.Protocol, q, p)
			}
		}
		if p.Published != 0 {
			byNumber[p.Published] = append(byNumber[p.Published], p)
		}
	}
	if s.AutoRemove && s.Task.Restart.Condition != RestartNone {
		return errors.New("a container that is removed when its command ends cannot have a restart policy as well: choose one of them")
	}
	if s.Task.NodeLoss != (NodeLossPolicy{}) {
		return errors.New("a container never leaves its node, so it takes no setting for the node's loss")
	}
	if s.Task.ReportUnhealthy {
		return errors.New("report_unhealthy is for services: a container has report_only in its health check")
	}
	if s.Task.RunOf != nil {
		return errors.New("run_of is for jobs: a container cannot have it")
	}
	if len(s.Task.Secrets) > 0 {
		return errors.New("secrets and configs are for services: a container cannot have them")
	}
	return s.validateTask()
}

func (s SandboxSpec) validateLinks() error {
	for _, link := range s.Links {
		name, alias, _ := strings.Cut(link, ":")
		if err := cmp.Or(checkName("link", name, 253, true), checkName("alias", alias, 253, true)); err != nil {
			return err
		}
	}
	return nil
}

// validateMode returns an error for settings that a sandbox without its own network stack cannot have.
func (s SandboxSpec) validateMode() error {
	what := ""
	switch {
	case len(s.Networks) > 0:
		what = "a network"
	case len(s.Ports) > 0:
		what = "a published port"
	case s.Task.hasNetSysctl():
		what = "a net.* sysctl"
	case s.Mode == ModeShared && s.Task.Hostname != "":
		what = "a host name"
	case s.Mode == ModeShared && (len(s.Task.DNS.Servers) > 0 || len(s.Task.DNS.Search) > 0 || len(s.Task.DNS.Options) > 0):
		what = "a resolver"
	case s.Mode == ModeShared && len(s.Task.Hosts) > 0:
		what = "extra hosts"
	}
	switch {
	case s.Mode > ModeShared:
		return fmt.Errorf("network mode %s does not exist: networks, none, host and container do", s.Mode)
	case (s.SharedWith != "") != (s.Mode == ModeShared):
		return errors.New("a shared network stack needs the container that has it named: write it container:NAME")
	case what == "":
		return nil
	case s.Mode == ModeHost:
		return fmt.Errorf("a container on the host's network stack cannot have %s of its own: leave it out, or choose another network", what)
	case s.Mode == ModeShared:
		return fmt.Errorf("a container that shares another's network stack cannot have %s of its own: leave it out, or give it to the other", what)
	}
	return nil
}

// Validate checks the attachment without knowledge of other objects.
func (a NetworkAttachment) Validate() error { return a.validate(63) }

func (a NetworkAttachment) validate(longestAlias int) error {
	if len(a.ChosenAddrs) > 0 {
		return errors.New("chosen_addrs is for services: a container has its fixed addresses in addrs")
	}
	for _, alias := range a.Aliases {
		if err := checkName("alias", alias, longestAlias, true); err != nil {
			return err
		}
	}
	var four, six bool
	for _, addr := range a.Addrs {
		if err := validAddrs("the fixed address", []netip.Addr{addr}); err != nil {
			return err
		}
		if four && addr.Is4() || six && !addr.Is4() {
			return errors.New("an endpoint has at most one fixed address of each family")
		}
		four, six = four || addr.Is4(), six || !addr.Is4()
	}
	if !a.MAC.IsZero() && a.MAC[0]&1 != 0 {
		return fmt.Errorf("%s is a group's Ethernet address: that of one interface has an even first byte", a.MAC)
	}
	return nil
}
