package model

import (
	"errors"
	"fmt"
	"strings"
)

// SidecarPrefix begins the TaskSpec.NetworkMode of a sidecar. The name of its owner follows.
//
// A sidecar is a service with one task for each task of its owner, in the same slot and network namespace.
const SidecarPrefix = "service:"

// CauseOwner is the cause of a sidecar's task that waits for the task whose network it shares.
const CauseOwner CauseCode = "awaits-owner"

// CauseNoTunnel is the cause of a sidecar's task whose owner has NET_ADMIN, but neither a health check nor a tunnel.
const CauseNoTunnel CauseCode = "awaits-tunnel"

// SidecarOf returns the name of the service whose network namespaces the tasks share, or "".
func (t TaskSpec) SidecarOf() string {
	if owner, ok := strings.CutPrefix(t.NetworkMode, SidecarPrefix); ok {
		return owner
	}
	return ""
}

// NetworkMode returns the TaskSpec.NetworkMode for which an attachment stands, or "" if it names a network.
func (a NetworkAttachment) NetworkMode() string {
	switch {
	case strings.HasPrefix(string(a.Network), SidecarPrefix):
		return string(a.Network)
	case a.Network == PredefinedNetworkID(DriverNone):
		return DriverNone
	}
	return ""
}

// TakeNetworkMode moves an attachment that stands for a network mode into Task.NetworkMode.
func (s *ServiceSpec) TakeNetworkMode() error {
	for _, a := range s.Networks {
		switch mode := a.NetworkMode(); {
		case mode == "":
		case len(s.Networks) > 1 || s.Task.NetworkMode != "":
			return combinedError(mode)
		case len(a.Aliases) > 0 || len(a.Addrs) > 0 || len(a.ChosenAddrs) > 0:
			return fmt.Errorf("network %s takes no alias or address: leave it out", mode)
		default:
			s.Task.NetworkMode = mode
			s.Networks = nil
		}
	}
	return nil
}

func combinedError(mode string) error {
	return fmt.Errorf("network %s cannot be combined with another network: keep one", mode)
}

func (s ServiceSpec) validateNetworkMode() error {
	mode := s.Task.NetworkMode
	owner := s.Task.SidecarOf()
	switch {
	case mode == "":
		return nil
	case mode != DriverNone && checkName("service", owner, 63, false) != nil:
		return fmt.Errorf("network %q is not possible: expected none or service:NAME", mode)
	case len(s.Networks) > 0:
		return combinedError(mode)
	case owner == "" && s.endpointSetting() != "":
		return fmt.Errorf("a service on network none cannot have %s: choose another network", s.endpointSetting())
	case owner == "":
		return nil
	case owner == s.Name:
		return fmt.Errorf("service %s cannot be its own sidecar: name another service", owner)
	case s.Mode != Replicated && s.Mode != Global:
		return errors.New("a job or an external service cannot be a sidecar: give it a network")
	case s.ownerSetting() != "":
		return fmt.Errorf("a sidecar cannot have %s: set that on service %s", s.ownerSetting(), owner)
	}
	return nil
}

// endpointSetting names a setting of the spec that needs an endpoint, or returns "".
func (s ServiceSpec) endpointSetting() string {
	switch {
	case len(s.Ports) > 0:
		return "published ports"
	case s.HasPolicy() || s.HasEgressPolicy():
		return "a network policy"
	case s.KeepAddresses:
		return "kept addresses"
	case s.HasBalancing():
		return "load balancing"
	}
	return ""
}

// ownerSetting names a setting of the spec that a sidecar gets from its owner, or returns "".
func (s ServiceSpec) ownerSetting() string {
	switch t := s.Task; {
	case t.Hostname != "":
		return "a hostname"
	case len(t.DNS.Servers)+len(t.DNS.Search)+len(t.DNS.Options) > 0:
		return "DNS settings"
	case len(t.Hosts) > 0:
		return "extra hosts"
	case t.hasNetSysctl():
		return "a net.* sysctl"
	case t.Placement.MaxPerNode > 0 || len(t.Placement.Spread) > 0:
		return "a rule that spreads its replicas"
	}
	return s.endpointSetting()
}
