package e2e

import (
	"fmt"
	"testing"
)

// piping runs scripts on n1 in a directory $D. Workloads see it under the same name. The files out and err in it are
// random, and larger than a log. `run FLAGS SCRIPT` runs a workload with the client $CLI.
type piping struct {
	cluster
	prelude string
}

// piping takes the arguments that `CLI run` needs before a command.
func (c cluster) piping(cli, args string) piping {
	p := piping{c, dockerAPI + fmt.Sprintf(`set -o pipefail; D=%s CLI=%s; cd $D
		trap 'echo "failed: $BASH_COMMAND" >&2' ERR
		run() { $CLI run --network none -w $D $1 %s sh -c "$2"; }
		await() { for _ in $(seq 1200); do "$@" && return; sleep 0.05; done; false; }
		is() { [ "$(swarmnet inspect --format '{{.State}}' $1 2>&1)" = $2 ]; }
		last() { swarmnet logs -n 1 -t $1 2>&1 | base64; }
		still() { [ -n "$(last $1)" ] && [ "$(last $1)" = "$(sleep 0.2; last $1)" ]; }
		stalled() { is $1 exited || { is $1 running && still $1; }; }
		`, c.t.TempDir(), cli, args)}
	p.do("head -c 6000000 /dev/urandom >out; head -c 3000000 /dev/urandom >err")
	return p
}

func (p piping) do(script string, pieces ...string) string {
	p.t.Helper()
	return p.bash("n1", p.prelude+script, pieces...)
}

func (c cluster) containerPipings() []piping {
	c.withWhoami("n1")
	return []piping{c.piping("swarmnet", "-v $D:$D --image "+whoamiImage), c.piping("docker", "-v $D:$D "+whoamiImage)}
}

func (p piping) losesNothing() {
	p.do(`run '--name a' 'cat err >&2 & cat out; wait' 2>got | { await stalled a; cmp - out; }; cmp got err
		$CLI start -a a 2>got | cmp - out; cmp got err; $CLI rm a
		run '--rm -i' cat <out | cmp - out`)
	p.do(`run '-d -i --name b' 'read line; cat out'
		$CLI exec -i b cat <out | cmp - out
		{ echo; await test -e read; } | $CLI attach b | { head -c 6000000 | cmp - out; touch read; }; $CLI rm -f b`)
	// A reader that dies releases the workload, and one that never reads does not prevent its end.
	p.do(`run '--name c' 'cat out out out out' | await stalled c || true; await is c exited; $CLI rm c
		{ run '--name d' 'cat /dev/zero' || echo status $? >got; } |
			{ await stalled d; timeout 30 $CLI rm -f d; cat >/dev/null; }; cat got`, "status 137")
}

// failsIfTheDaemonStops stops the daemon while it holds output of a workload that may have ended with status 0.
func (p piping) failsIfTheDaemonStops(size int) {
	p.do(fmt.Sprintf(`{ { run '--name e' 'head -c %d /dev/zero' 2>said && echo 0 >status || echo $? >status; } |
		{ await test -e go; cat; }; } >/dev/null 2>&1 & await stalled e`, size))
	p.stopDaemon("n1")
	p.startDaemon("n1")
	p.t.Log(p.do(`touch go; await test -s status; cat said status; absent -x 0 status; test -s said
		await is e exited; $CLI rm e`))
}

func TestE2EAttachedOutputIsLossless(t *testing.T) {
	long(t)
	t.Parallel()
	p := hosts(t, 1).piping("swarmnet", "--")
	p.losesNothing()
	p.do("run '' 'echo x' 2>&1 >/dev/full || echo $?", "output is incomplete", "no space", "125")
	p.do("run -i cat 2>&1 </ || echo $?", "input is incomplete", "125")
	p.failsIfTheDaemonStops(50_000_000)
}

func TestContainersLoseNoAttachedOutput(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	all := hosts(t, 1).containerPipings()
	for _, p := range all {
		p.losesNothing()
	}
	all[0].do(`tar c out | run '--rm -i -v data:/d' 'busybox tar x -C /d'
		run '--rm -v data:/d:ro' 'busybox tar c -C /d .' | tar xO ./out | cmp - out`)
	all[1].failsIfTheDaemonStops(500_000)
}

func TestE2ELogsSayWhereLinesAreMissing(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1, "--task-log-budget", "4m")
	c.must("n1", "cluster", "init")
	p := c.piping("swarmnet", "--")
	p.do(`swarmnet service create -d --name s --constraint node.role==manager -- sh -c "echo first
			until [ -e $D/go ]; do sleep 0.05; done; head -c 30000000 /dev/zero; echo; echo last; exec sleep 1d"
		swarmnet service logs -f s >got 2>said & await grep -q first got; touch go
		await grep -q last got; kill $!; cat said`, "lines are missing here")
}

func TestContainersGigabyteReachesASlowReader(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker", "sha256sum")
	c := hosts(t, 1)
	for _, p := range append(c.containerPipings(), c.piping("swarmnet", "--")) {
		t.Log(p.do(`G='i=0; while [ $((i += 1)) -le 167 ]; do echo $i; cat out; done'
			run '--rm --name g' "$G" | {
				for _ in $(seq 90); do head -c 10000000; sleep 0.2; done
				shims=$(find /run/swarmnet/tasks -name state.json | xargs sed 's/.*"sh[a-z]*_pid":\([0-9]*\).*/\1 /')
				for pid in $shims $(pgrep -f "^$CLI run .*$D"); do grep VmHWM /proc/$pid/status; done >peaks
				cat
			} | sha256sum >got
			sh -c "$G" | sha256sum | cmp - got
			echo $CLI: $SECONDS s, shim and client: $(cat peaks)
			awk '$2 > 100000 { exit 1 } END { if (NR < 2) exit 1 }' peaks`))
	}
	c.peakBelow(150)
}

// The sizes make commands end while their last output is in different pipes on its way.
func TestContainersPauseOfAReaderLosesNothing(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	c, pauses := hosts(t, 1), ""
	for i, p := range append(c.containerPipings(), c.piping("swarmnet", "--")) {
		pauses += p.prelude + fmt.Sprintf(`box=$(run '-d --name x%d' 'sleep 1d')
			for n in 350 500 700 900; do
				(run --rm "head -c ${n}000 out" | { sleep 75; cmp - <(head -c ${n}000 out); }) & pids+=($!)
				($CLI exec $box busybox head -c ${n}000 out | { sleep 75; cmp - <(head -c ${n}000 out); }) & pids+=($!)
			done
			`, i)
	}
	c.bash("n1", pauses+`for pid in ${pids[@]}; do wait $pid; done`)
}

func TestContainersServiceLogsReachTheEndOfALargeLog(t *testing.T) {
	slowContainers(t)
	needContainers(t, "flock", "ldd")
	t.Parallel()
	c := witnesses(t)
	c.sh("n1", createWitness+` --name s --log-opt max-size=10m \
		-- sh -c 'head -c 5000000 /dev/zero; echo; echo last; sleep 1d'`)
	c.scriptSays("n1", "swarmnet service logs --tail 1 s", "last")
	c.sh("n1", "swarmnet service logs s | tail -n 1", "last")
}
