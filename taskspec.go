package swarmnet

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"
)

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
