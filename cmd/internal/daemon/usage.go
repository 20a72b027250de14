package daemon

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/internal/linux/procfs"
	"github.com/swarmnet/swarmnet/internal/storage/diskspace"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// usageInterval is the time over which processor time is measured.
	usageInterval = time.Second
	usageTimeout  = 5 * time.Second
)

// answerUsage measures this node for a manager. Callers share a measurement, so a hung disk blocks only one thread.
func (d *daemon) answerUsage(ctx context.Context) (*pb.NodeUsage, error) {
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	a, err := d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	measure := func() (any, error) {
		return panics.Value(d.log, "measuring usage", func() (*pb.NodeUsage, error) { return d.measureUsage(a) })
	}
	select {
	case r := <-d.usageCalls.DoChan("", measure): // all callers use the same key
		return r.Val.(*pb.NodeUsage), r.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (d *daemon) measureUsage(a *agent.Agent) (*pb.NodeUsage, error) {
	tasksBefore := taskStats(a)
	before, err := procfs.ReadLoad()
	if err != nil {
		return nil, err
	}
	time.Sleep(usageInterval)
	host, err := procfs.ReadLoad()
	if err != nil {
		return nil, err
	}
	u := &pb.NodeUsage{
		MilliCpus: host.MilliCPUs(before), Cpus: host.CPUs, Memory: host.Memory, MemoryTotal: host.MemoryTotal,
		Services: serviceUsage(tasksBefore, taskStats(a)),
	}
	for _, dir := range []string{d.cfg.DataDir, d.cfg.RunDir, d.containers.ContentDir(context.Background())} {
		disk, _ := diskspace.Of(dir) // one of unknown size is left out
		if disk.Size > 0 {
			used := uint64(disk.Size - disk.Free)
			u.Disks = append(u.Disks, &pb.FileSystemUsage{Dir: printable(dir), Used: used, Size: uint64(disk.Size)})
		}
	}
	return u, nil
}

type serviceTask struct {
	service model.ServiceID
	task    model.TaskID
}

func taskStats(a *agent.Agent) map[serviceTask]*pb.SandboxStats {
	all := map[serviceTask]*pb.SandboxStats{}
	for _, sb := range a.Tasks() {
		if sb.State == model.SandboxRunning {
			all[serviceTask{sb.ServiceID, sb.ID}] = statsOf(a, sb)
		}
	}
	return all
}

// serviceUsage adds up the tasks that are in both readings.
func serviceUsage(before, after map[serviceTask]*pb.SandboxStats) []*pb.ServiceUsage {
	sums := map[model.ServiceID]*pb.ServiceUsage{}
	for key, now := range after {
		previous := before[key]
		if previous == nil {
			continue
		}
		sum := sums[key.service]
		if sum == nil {
			sum = &pb.ServiceUsage{Service: string(key.service)}
			sums[key.service] = sum
		}
		used := max(0, now.GetCpu().AsDuration()-previous.GetCpu().AsDuration())
		elapsed := max(usageInterval, now.GetAt().AsTime().Sub(previous.GetAt().AsTime()))
		sum.Tasks++
		sum.MilliCpus += uint64(1000 * used / elapsed)
		sum.Memory += now.GetMemory()
	}
	return slices.Collect(maps.Values(sums))
}
