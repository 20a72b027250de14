package wire

import (
	"math"
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TaskStateToProto(s model.TaskState) pb.TaskState { return enumTo[pb.TaskState](s) }

func (d *decoder) taskState(m pb.TaskState) model.TaskState {
	return enumFrom(d, "task state", m, model.TaskOrphaned)
}

func (d *decoder) desired(m pb.DesiredState) model.DesiredState {
	return enumFrom(d, "desired state", m, model.DesireRemove)
}

func TaskSpecToProto(s model.TaskSpec) *pb.TaskSpec {
	m := &pb.TaskSpec{
		Command: words(s.Command), Env: words(s.Env), Dir: s.Dir, Hostname: s.Hostname, Labels: labels(s.Labels),
		Dns: &pb.DNSConfig{Servers: each(s.DNS.Servers, addrTo), Search: words(s.DNS.Search), Options: words(s.DNS.Options)},
		Hosts: each(s.Hosts, func(h model.HostEntry) *pb.HostEntry {
			return &pb.HostEntry{Name: h.Name, Addr: addrTo(h.Addr)}
		}),
		Restart: &pb.RestartPolicy{
			Condition: enumTo[pb.RestartCondition](s.Restart.Condition), Delay: durationTo(s.Restart.Delay),
			MaxAttempts: s.Restart.MaxAttempts, Window: durationTo(s.Restart.Window),
		},
		Placement: &pb.Placement{
			Constraints: words(s.Placement.Constraints), MaxPerNode: s.Placement.MaxPerNode,
			Spread: words(s.Placement.Spread), Platforms: words(s.Placement.Platforms),
		},
		StopSignal: s.StopSignal, StopGracePeriod: durationTo(s.StopGracePeriod), ForceUpdate: s.ForceUpdate,
		User: text(s.User), Stdin: s.Stdin, Tty: s.TTY, Container: containerTo(s.Container),
		NodeLoss: nodeLossTo(s.NodeLoss), Secrets: each(s.Secrets, secretRefTo), Templates: s.Templates,
		NetworkMode: text(s.NetworkMode), ReportUnhealthy: s.ReportUnhealthy,
	}
	confinementTo(m, s)
	if of := s.RunOf; of != nil {
		m.RunOf = &pb.RunOf{
			Service: string(of.Service), Name: of.Name, Labels: labels(of.Labels), Global: of.Global,
			Attached: of.Attached,
		}
	}
	if h := s.Health; h != nil {
		m.Health = &pb.HealthCheck{
			Command: words(h.Command), TcpPort: uint32(h.TCPPort), Interval: durationTo(h.Interval),
			Timeout: durationTo(h.Timeout), Retries: h.Retries, StartPeriod: durationTo(h.StartPeriod),
			ReportOnly: h.ReportOnly, HttpPath: h.HTTPPath, StartInterval: durationTo(h.StartInterval),
			Defaults: checkDefaultsTo(h.Defaults),
		}
	}
	return m
}

func (d *decoder) dns(m *pb.DNSConfig) model.DNSConfig {
	return model.DNSConfig{
		Servers: each(m.GetServers(), func(b []byte) netip.Addr { return d.addr("dns.servers", b) }),
		Search:  words(m.GetSearch()), Options: words(m.GetOptions()),
	}
}

func TaskSpecFromProto(m *pb.TaskSpec) (model.TaskSpec, error) {
	return decode((*decoder).taskSpec, m)
}

func (d *decoder) taskSpec(m *pb.TaskSpec) model.TaskSpec {
	s := model.TaskSpec{
		Command: words(m.GetCommand()), Env: words(m.GetEnv()), Dir: m.GetDir(), Hostname: m.GetHostname(), Labels: labels(m.GetLabels()),
		DNS: d.dns(m.GetDns()),
		Hosts: each(m.GetHosts(), func(h *pb.HostEntry) model.HostEntry {
			return model.HostEntry{Name: h.GetName(), Addr: d.addr("hosts.addr", h.GetAddr())}
		}),
		Restart: model.RestartPolicy{
			Condition:   enumFrom(d, "restart condition", m.GetRestart().GetCondition(), model.RestartNone),
			Delay:       d.duration("restart.delay", m.GetRestart().GetDelay()),
			MaxAttempts: m.GetRestart().GetMaxAttempts(), Window: d.duration("restart.window", m.GetRestart().GetWindow()),
		},
		Placement: model.Placement{
			Constraints: words(m.GetPlacement().GetConstraints()), MaxPerNode: m.GetPlacement().GetMaxPerNode(),
			Spread: words(m.GetPlacement().GetSpread()), Platforms: words(m.GetPlacement().GetPlatforms()),
		},
		StopSignal: m.GetStopSignal(), StopGracePeriod: d.duration("stop_grace_period", m.GetStopGracePeriod()), ForceUpdate: m.GetForceUpdate(),
		User: m.GetUser(), Stdin: m.GetStdin(), TTY: m.GetTty(), Container: d.container(m.GetContainer()),
		NodeLoss: d.nodeLoss(m.GetNodeLoss()), Secrets: decodeEach(d, m.GetSecrets(), (*decoder).secretRef),
		Templates: m.GetTemplates(), NetworkMode: m.GetNetworkMode(), ReportUnhealthy: m.GetReportUnhealthy(),
	}
	d.confinement(&s, m)
	if of := m.GetRunOf(); of != nil {
		s.RunOf = &model.RunOf{
			Service: model.ServiceID(of.GetService()), Name: of.GetName(), Labels: labels(of.GetLabels()),
			Global: of.GetGlobal(), Attached: of.GetAttached(),
		}
	}
	if h := m.GetHealth(); h != nil {
		s.Health = &model.HealthCheck{
			Command: words(h.GetCommand()), TCPPort: d.port("health.tcp_port", h.GetTcpPort()),
			Interval: d.duration("health.interval", h.GetInterval()), Timeout: d.duration("health.timeout", h.GetTimeout()),
			Retries: h.GetRetries(), StartPeriod: d.duration("health.start_period", h.GetStartPeriod()),
			ReportOnly: h.GetReportOnly(), HTTPPath: h.GetHttpPath(),
			StartInterval: d.duration("health.start_interval", h.GetStartInterval()),
			Defaults:      d.checkDefaults(h.GetDefaults()),
		}
	}
	return s
}

// CauseToProto converts a cause. The zero value is absent.
func CauseToProto(c model.Cause) *pb.Cause {
	if c == (model.Cause{}) {
		return nil
	}
	return &pb.Cause{Code: text(string(c.Code)), Subject: text(c.Subject), Advice: text(c.Advice)}
}

// CauseFromProto converts a cause.
func CauseFromProto(m *pb.Cause) model.Cause {
	return model.Cause{Code: model.CauseCode(m.GetCode()), Subject: m.GetSubject(), Advice: m.GetAdvice()}
}

func TaskStatusToProto(s model.TaskStatus) *pb.TaskStatus {
	return &pb.TaskStatus{
		State: TaskStateToProto(s.State), At: timeTo(s.At), Message: text(s.Message), Err: text(s.Err),
		ExitCode: int32(min(max(s.ExitCode, math.MinInt32), math.MaxInt32)), Pid: int32(min(max(s.PID, 0), math.MaxInt32)),
		Health: healthTo(s.Health), Cause: CauseToProto(s.Cause), LocalBinds: s.LocalBinds,
	}
}

func TaskStatusFromProto(m *pb.TaskStatus) (model.TaskStatus, error) {
	return decode((*decoder).taskStatus, m)
}

func (d *decoder) taskStatus(m *pb.TaskStatus) model.TaskStatus {
	return model.TaskStatus{
		State: d.taskState(m.GetState()), At: d.time("status.at", m.GetAt()), Message: m.GetMessage(), Err: m.GetErr(),
		ExitCode: int(m.GetExitCode()), PID: int(m.GetPid()), Health: d.health(m.GetHealth()),
		Cause: CauseFromProto(m.GetCause()), LocalBinds: m.GetLocalBinds(),
	}
}

func TaskToProto(t model.Task) *pb.Task {
	return &pb.Task{
		Id: string(t.ID), Meta: metaTo(t.Meta), Service: string(t.Service), ServiceName: t.ServiceName, Slot: t.Slot,
		Node: string(t.Node), Spec: TaskSpecToProto(t.Spec), SpecVersion: t.SpecVersion,
		Networks: each(t.Networks, attachmentTo), Connected: each(t.Connected, attachmentTo), Ports: each(t.Ports, portTo),
		Desired: enumTo[pb.DesiredState](t.Desired), Status: TaskStatusToProto(t.Status), NotBefore: timeTo(t.NotBefore),
		Balanced: t.Balanced, BalancedAt: timeTo(t.BalancedAt), Note: text(t.Note), Member: string(t.Member),
		Displaced: t.Displaced, StopReason: text(t.StopReason), Owner: string(t.Owner), Tied: t.Tied,
		ServiceLabels: labels(t.ServiceLabels), Generations: t.Generations,
		Untied: t.Untied, NewFolders: FoldersToProto(t.NewFolders),
		Attempts: each(t.Attempts, func(a model.Attempts) *pb.Attempts {
			return &pb.Attempts{Count: a.Count, Last: timeTo(a.Last)}
		}),
	}
}

func TaskFromProto(m *pb.Task) (model.Task, error) { return decode((*decoder).task, m) }

func (d *decoder) task(m *pb.Task) model.Task {
	return model.Task{
		ID: model.TaskID(m.GetId()), Meta: d.meta(m.GetMeta()), Service: model.ServiceID(m.GetService()),
		ServiceName: m.GetServiceName(), Slot: m.GetSlot(), Node: model.NodeID(m.GetNode()),
		Spec: d.taskSpec(m.GetSpec()), SpecVersion: m.GetSpecVersion(),
		Networks: decodeEach(d, m.GetNetworks(), (*decoder).attachment), Connected: decodeEach(d, m.GetConnected(), (*decoder).attachment),
		Ports: decodeEach(d, m.GetPorts(), (*decoder).portSpec), Desired: d.desired(m.GetDesired()), Status: d.taskStatus(m.GetStatus()), NotBefore: d.time("task.not_before", m.GetNotBefore()),
		Balanced: m.GetBalanced(), BalancedAt: d.time("task.balanced_at", m.GetBalancedAt()), Note: m.GetNote(), Member: model.ServiceID(m.GetMember()),
		Displaced: m.GetDisplaced(), StopReason: m.GetStopReason(), Owner: model.TaskID(m.GetOwner()),
		ServiceLabels: labels(m.GetServiceLabels()), Generations: m.GetGenerations(), Tied: m.GetTied(),
		Untied: m.GetUntied(), NewFolders: FoldersFromProto(m.GetNewFolders()),
		Attempts: each(m.GetAttempts(), func(a *pb.Attempts) model.Attempts {
			return model.Attempts{Count: a.GetCount(), Last: d.time("task.attempts.last", a.GetLast())}
		}),
	}
}
