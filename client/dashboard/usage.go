package dashboard

import (
	"context"
	"time"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The pause between two measurements is usagePause, and pausePerNode for each node.
const usagePause, pausePerNode = 4 * time.Second, 25 * time.Millisecond

// followUsage has the nodes measured until ctx ends. After an error, the page shows no figures instead of old ones.
func (f *feed) followUsage(ctx context.Context) {
	for {
		call, cancel := context.WithTimeout(ctx, readTimeout)
		r, err := f.api.diagnosis.ListUsage(call, &pb.ListUsageRequest{})
		cancel()
		if ctx.Err() != nil {
			return
		}
		t := usageTables(r.GetNodes())
		t.put("usage", "self", object{"missing": explain(err)})
		f.update(func() { f.usage = t })
		sleep(ctx, usagePause+time.Duration(len(r.GetNodes()))*pausePerNode, nil)
	}
}

type serviceUsage struct {
	Tasks  uint32 `json:"tasks"`
	CPU    uint64 `json:"cpu"` // thousandths of a processor
	Memory uint64 `json:"memory"`
}

// usageTables returns the usage of nodes and services, by their ids.
func usageTables(nodes []*pb.NodeUsage) tables {
	t, services := tables{}, map[string]serviceUsage{}
	for _, n := range nodes {
		disks := []object{}
		for _, d := range n.GetDisks() {
			disks = append(disks, object{"dir": d.GetDir(), "used": d.GetUsed(), "size": d.GetSize()})
		}
		t.put("usage", short(n.GetNode()), object{
			"missing": n.GetError(), "cpu": n.GetMilliCpus(), "cpus": n.GetCpus(),
			"memory": n.GetMemory(), "memoryTotal": n.GetMemoryTotal(), "disks": disks,
		})
		for _, s := range n.GetServices() {
			sum := services[s.GetService()]
			sum.Tasks += s.GetTasks()
			sum.CPU += s.GetMilliCpus()
			sum.Memory += s.GetMemory()
			services[s.GetService()] = sum
		}
	}
	for id, sum := range services {
		t.put("usage", short(id), sum)
	}
	return t
}
