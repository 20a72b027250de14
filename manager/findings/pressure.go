package findings

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/doctor/pressure"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// pressureFindings reports the limits and queues that hold a task up. Those that need not harm its clients are notes.
func (in Input) pressureFindings(s model.Service, c *pb.CheckedTask) (out []Finding) {
	o, logs := ServiceObject(s), command("swarmnet", "service", "logs", s.Spec.Name)
	raise := func(flag, value string) string { return "raise the limit with " + update(s, flag, value) }
	const device = "check its disk or file server with `dmesg` and `findmnt` on that node"
	nearly := fmt.Sprintf("it uses at least %d %% of ", pressure.Nearly) // no exact share, so that replicas share a row
	for _, m := range c.GetStrains() {
		at, n := m.GetSubject(), m.GetAmount()
		var f Finding
		switch pressure.Kind(m.GetKind()) {
		case pressure.Stopped:
			f = o.wrong("stalled", "its process is stopped or frozen",
				"resume it, or replace it with "+update(s, "--force"))
		case pressure.Unaccepted:
			f = o.wrong("stalled",
				"connections to port "+at+" wait in the listen backlog, because the program does not accept them",
				"if it hangs, restart it with "+update(s, "--force")+"; if it is overloaded, add replicas; "+logs)
		case pressure.Pids:
			f = o.wrong("limits", fmt.Sprint("it cannot start processes or threads at --limit-pids ", n),
				raise("--limit-pids", fmt.Sprint(2*n))+", unless the program leaks them")
		case pressure.Files:
			f = o.wrong("limits", fmt.Sprintf("too many open files: it is at its limit of %d", n),
				raise("--ulimit-add", fmt.Sprint("nofile=", 4*n))+", unless the program leaks them")
		case pressure.Forks:
			f = o.note("limits", fmt.Sprintf("it has hit its limit of processes %d times", n),
				raise("--limit-pids", "NUMBER"))
		case pressure.Kills:
			f = o.note("memory", fmt.Sprintf("%d of its processes were killed for lack of memory", n),
				in.fix(s, &model.Task{Spec: s.Spec.Task}, model.CauseOutOfMemory.Of("")))
		case pressure.Throttled:
			f = o.note("limits", fmt.Sprintf("its CPU limit has throttled it %d %% of the time", n),
				raise("--limit-cpu", "CPUS"))
		case pressure.Stalled:
			f = o.note("pressure", fmt.Sprintf("it waits for %s %d %% of the time", at, n),
				"compare its limits and its node's load with `swarmnet stats` there")
		case pressure.Full:
			f = o.wrong("disk", "the file system of "+at+" has no space or inodes left",
				"free space on it, or enlarge it")
		case pressure.ReadOnly:
			f = o.note("disk", "the file system of its volume at "+at+" is read-only", device)
		case pressure.Hung:
			f = o.wrong("disk", "the file system of "+at+" hangs", device)
		case pressure.NoResolver:
			f = o.wrong("resolver", "its DNS queries to "+model.ResolverAddr+" get no answer",
				"look for firewall rules inside the task, and see `swarmnet diff` on its node")
		case pressure.NearMemory:
			f = o.note("memory", nearly+"its memory limit, not counting the cache",
				in.fix(s, &model.Task{Spec: s.Spec.Task}, model.CauseOutOfMemory.Of("")))
		case pressure.NearPids:
			f = o.note("limits", nearly+"its "+at+" processes and threads", raise("--limit-pids", "NUMBER"))
		case pressure.NearFiles:
			f = o.note("limits", nearly+"its "+at+" open files", raise("--ulimit-add", "nofile=NUMBER"))
		case pressure.NearFull:
			f = o.note("disk", fmt.Sprintf("the file system of %s is at least %d %% full", at, pressure.Nearly),
				"free space on it, or enlarge it")
			mounted := slices.ContainsFunc(s.Spec.Task.Mounts, func(m model.Mount) bool { return m.Target == at })
			if at == pressure.SharedMemory && !mounted {
				f.Cure = raise("--shm-size", "SIZE")
			}
		case pressure.RefusedWrite: // a note, because the tool may only have probed its rights
			f = o.note("docker-socket", "it binds docker.sock with ro, so its request "+at+" was refused",
				"if it must make changes, give it full control of the cluster with "+
					update(s, "--label-add", model.LabelDockerSocket+"="+model.DockerSocketFull))
		case pressure.ErrorLine:
			f = o.note("output", "it keeps logging an error", "see "+logs)
			f.Output = at
		default:
			var known bool
			f, known = differs(s, pressure.Symptom{Kind: pressure.Kind(m.GetKind()), Subject: at, Amount: n})
			if !known {
				continue
			}
		}
		out = append(out, f)
	}
	return out
}
