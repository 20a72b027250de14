package daemon

import (
	"cmp"
	"context"

	"github.com/prometheus/procfs"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// allSandboxes returns the tasks on this node and its own sandboxes.
func allSandboxes(a *agent.Agent) []model.Sandbox {
	all := a.Tasks()
	for _, sb := range a.Sandboxes() {
		all = append(all, sb.Sandbox)
	}
	return all
}

func (s *localServer) Stats(ctx context.Context, req *pb.StatsRequest) (*pb.StatsResponse, error) {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	var chosen []model.Sandbox
	for _, ref := range req.GetRefs() {
		sb, err := s.findSandbox(a, ref)
		if err != nil {
			return nil, err
		}
		chosen = append(chosen, sb)
		if sb.State != model.SandboxRunning {
			return nil, notRunningError(sb)
		}
	}
	if len(chosen) == 0 {
		chosen = allSandboxes(a)
	}
	resp := &pb.StatsResponse{}
	for _, sb := range chosen {
		if sb.State == model.SandboxRunning {
			resp.Sandboxes = append(resp.Sandboxes, statsOf(a, sb))
		}
	}
	return resp, nil
}

// collectContainers adds the metrics of each running task and sandbox.
func collectContainers(s *metrics.Scrape, a *agent.Agent) {
	for _, sb := range allSandboxes(a) {
		if sb.State != model.SandboxRunning || sb.Adoption != nil { // an adopted one belongs to another engine
			continue
		}
		m, labels := statsOf(a, sb), []string{sb.Spec.Name, serviceOfTask(sb)}
		s.Add(metrics.ContainerCPU, m.GetCpu().AsDuration().Seconds(), labels...)
		s.Add(metrics.ContainerMemory, float64(m.GetMemory()), labels...)
		s.Add(metrics.ContainerMemoryLimit, float64(m.GetMemoryLimit()), labels...)
		s.Add(metrics.ContainerReceived, float64(m.GetReceived()), labels...)
		s.Add(metrics.ContainerSent, float64(m.GetSent()), labels...)
	}
}

// statsOf returns the resource usage of a sandbox from its cgroups. If they lack a value, it uses the sum over the
// sandbox's processes.
func statsOf(a *agent.Agent, sb model.Sandbox) *pb.SandboxStats {
	u, sum := cgroup.UsageOf(sb.Status.PID, string(sb.ID)), cgroup.Usage{}
	if u.CPU == 0 || u.Memory == 0 || u.Pids == 0 {
		procs, _ := a.Processes(sb.ID) // it may have ended
		for _, p := range procs {
			sum = cgroup.Usage{CPU: sum.CPU + p.CPU, Memory: sum.Memory + p.Memory, Pids: sum.Pids + 1}
		}
	}
	m := &pb.SandboxStats{
		Id: string(sb.ID), Name: sb.Spec.Name, At: timestamppb.Now(), Cpu: durationpb.New(cmp.Or(u.CPU, sum.CPU)),
		Memory: cmp.Or(u.Memory, sum.Memory), MemoryLimit: sb.Spec.Task.Resources.Limits.MemoryBytes,
		Pids: cmp.Or(u.Pids, sum.Pids),
	}
	if sb.Spec.Mode != model.ModeHost { // otherwise the counters are the host's
		m.Received, m.Sent = readTrafficBytes(sb.Status.PID)
	}
	return m
}

// readTrafficBytes returns the bytes on all interfaces but loopback in the network namespace of a process.
func readTrafficBytes(pid int) (received, sent uint64) {
	proc, err := procfs.NewProc(pid)
	if err != nil {
		return 0, 0
	}
	devices, _ := proc.NetDev() // the process may have ended
	delete(devices, "lo")
	total := devices.Total()
	return total.RxBytes, total.TxBytes
}
