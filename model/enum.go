package model

import (
	"fmt"
	"strings"
)

// enum has the names of an enumerated type. The index is the value.
type enum []string

func (e enum) name(v int) string {
	if v < len(e) {
		return e[v]
	}
	return fmt.Sprintf("unknown(%d)", v)
}

func parseEnum[T ~uint8](e enum, what, s string) (T, error) {
	for i, n := range e {
		if strings.EqualFold(n, s) {
			return T(i), nil
		}
	}
	article := "a"
	if strings.IndexAny(what, "aeiou") == 0 {
		article = "an"
	}
	return 0, fmt.Errorf("%q is not %s %s: expected one of %s", s, article, what, strings.Join(e, ", "))
}

var (
	roleNames          = enum{"worker", "manager"}
	availabilityNames  = enum{"active", "pause", "drain"}
	nodeStateNames     = enum{"unknown", "ready", "disconnected", "down"}
	serviceModeNames   = enum{"replicated", "global", "external", "replicated-job", "global-job"}
	endpointModeNames  = enum{"vip", "dnsrr"}
	affinityNames      = enum{"none", "client-ip"}
	balanceNames       = enum{"auto", "least-connections"}
	protocolNames      = enum{"tcp", "udp", "sctp"}
	publishModeNames   = enum{"ingress", "host"}
	updateOrderNames   = enum{"stop-first", "start-first"}
	failureActionNames = enum{"pause", "continue", "rollback"}
	updateStateNames   = enum{"", "updating", "paused", "completed", "rollback_started", "rollback_paused", "rollback_completed"}
	taskStateNames     = enum{"new", "pending", "assigned", "preparing", "starting", "running", "complete", "shutdown", "failed", "rejected", "orphaned"}
	desiredStateNames  = enum{"ready", "running", "draining", "shutdown", "remove"}
	restartNames       = enum{"any", "on-failure", "none"}
	networkModeNames   = enum{"networks", "none", "host", "container"}
	sandboxStateNames  = enum{"created", "running", "restarting", "exited"}
	mountTypeNames     = enum{"tmpfs", "bind", "volume"}
	pullPolicyNames    = enum{"missing", "always", "never"}
	nodeLossNames      = enum{"", "replace", "wait", "fence"}
	secretKindNames    = enum{"secret", "config", "login"}
	stoppingNames      = enum{"", "daemon", "host"}
	healthStateNames   = enum{"none", "starting", "healthy", "unhealthy"}
)

func (v Role) String() string             { return roleNames.name(int(v)) }
func (v Availability) String() string     { return availabilityNames.name(int(v)) }
func (v NodeState) String() string        { return nodeStateNames.name(int(v)) }
func (v ServiceMode) String() string      { return serviceModeNames.name(int(v)) }
func (v EndpointMode) String() string     { return endpointModeNames.name(int(v)) }
func (v Affinity) String() string         { return affinityNames.name(int(v)) }
func (v Balance) String() string          { return balanceNames.name(int(v)) }
func (v Protocol) String() string         { return protocolNames.name(int(v)) }
func (v PublishMode) String() string      { return publishModeNames.name(int(v)) }
func (v UpdateOrder) String() string      { return updateOrderNames.name(int(v)) }
func (v FailureAction) String() string    { return failureActionNames.name(int(v)) }
func (v UpdateState) String() string      { return updateStateNames.name(int(v)) }
func (v TaskState) String() string        { return taskStateNames.name(int(v)) }
func (v DesiredState) String() string     { return desiredStateNames.name(int(v)) }
func (v RestartCondition) String() string { return restartNames.name(int(v)) }
func (v NetworkMode) String() string      { return networkModeNames.name(int(v)) }
func (v SandboxState) String() string     { return sandboxStateNames.name(int(v)) }
func (v MountType) String() string        { return mountTypeNames.name(int(v)) }
func (v PullPolicy) String() string       { return pullPolicyNames.name(int(v)) }
func (v HealthState) String() string      { return healthStateNames.name(int(v)) }
func (v NodeLossAction) String() string   { return nodeLossNames.name(int(v)) }
func (v SecretKind) String() string       { return secretKindNames.name(int(v)) }
func (v Stopping) String() string         { return stoppingNames.name(int(v)) }

// ParseNodeLossAction accepts the names of all actions but NodeLossDefault.
func ParseNodeLossAction(s string) (NodeLossAction, error) {
	a, err := parseEnum[NodeLossAction](nodeLossNames[1:], "reaction to a lost node", s)
	return a + 1, err
}

func ParsePullPolicy(s string) (PullPolicy, error) {
	return parseEnum[PullPolicy](pullPolicyNames, "pull policy", s)
}

func ParseRole(s string) (Role, error) { return parseEnum[Role](roleNames, "role", s) }

func ParseAvailability(s string) (Availability, error) {
	return parseEnum[Availability](availabilityNames, "availability", s)
}

func ParseServiceMode(s string) (ServiceMode, error) {
	return parseEnum[ServiceMode](serviceModeNames, "service mode", s)
}

func ParseEndpointMode(s string) (EndpointMode, error) {
	return parseEnum[EndpointMode](endpointModeNames, "endpoint mode", s)
}

func ParseAffinity(s string) (Affinity, error) {
	return parseEnum[Affinity](affinityNames, "affinity", s)
}

func ParseBalance(s string) (Balance, error) {
	return parseEnum[Balance](balanceNames, "method of balancing", s)
}

func ParseProtocol(s string) (Protocol, error) {
	return parseEnum[Protocol](protocolNames, "protocol", s)
}

func ParsePublishMode(s string) (PublishMode, error) {
	return parseEnum[PublishMode](publishModeNames, "publish mode", s)
}

func ParseUpdateOrder(s string) (UpdateOrder, error) {
	return parseEnum[UpdateOrder](updateOrderNames, "update order", s)
}

func ParseFailureAction(s string) (FailureAction, error) {
	return parseEnum[FailureAction](failureActionNames, "failure action", s)
}

func ParseTaskState(s string) (TaskState, error) {
	return parseEnum[TaskState](taskStateNames, "task state", s)
}

func ParseRestartCondition(s string) (RestartCondition, error) {
	return parseEnum[RestartCondition](restartNames, "restart condition", s)
}
