package e2e

import "testing"

// The node is shown a lower limit than the kernel has, because the process ids belong to the whole machine.
func TestContainersGetAShareOfTheProcessIDs(t *testing.T) {
	longContainers(t)
	p := upWithWhoami(t)
	p.sh("n1", "echo 400 >/run/pid_max; mount --bind /run/pid_max /proc/sys/kernel/pid_max")
	const leak = " sh -c 'i=0; while [ $i -lt 100 ]; do sleep 1000 >/dev/null 2>&1 & i=$((i+1)); echo $i; done' " +
		"2>/dev/null | tail -n 1"
	for _, workload := range []string{quietWhoami, " --"} {
		p.sh("n1", "n=$(swarmnet run --rm"+workload+leak+"); echo $n; test $n -ge 40 -a $n -le 60")
		p.gives("run --rm --pids-limit -1"+workload+leak, "100")
		p.gives("run --rm --pids-limit 150"+workload+leak, "100")
	}
}
