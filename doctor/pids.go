package doctor

import "fmt"

// PIDs is the host's use of process ids. Each thread and each zombie takes an id.
type PIDs struct {
	Used, Limit uint64
	// Holder names the task or container with the most ids, and Held is their number. Service is that of a task.
	Holder, Service string
	Held            uint64
}

// Short reports whether few ids are left.
func (p PIDs) Short() bool { return p.Limit > 0 && p.Used >= p.Limit/10*8 }

func (p PIDs) cure() string {
	const zombies = "; if its processes are zombies, --init reaps those whose parent has exited"
	switch {
	case !p.hasCulprit():
		return "find the program with `ps -eLo ppid= | sort | uniq -c | sort -n`, " +
			"or raise kernel.pid_max and kernel.threads-max"
	case p.Service != "":
		return "on a manager, set a limit, which also replaces the task: " +
			"`swarmnet service update --limit-pids NUMBER " + p.Service + "`" + zombies
	}
	return "create the container again with `--pids-limit NUMBER`" + zombies
}

func (p PIDs) hasCulprit() bool { return p.Held >= p.Limit/20 }

// pids reports a host that is about to be unable to start processes.
func pids(f Facts) []Finding {
	p := f.PIDs
	if !p.Short() {
		return nil
	}
	found := fmt.Sprintf("the host is running out of process ids (limit %d)", p.Limit)
	if p.hasCulprit() {
		found += fmt.Sprintf(": %s has %d", p.Holder, p.Held)
	}
	return []Finding{{"pids", Wrong, found, p.cure()}}
}
