package e2e

import (
	"fmt"
	"strings"
	"testing"
)

const (
	// runtimeShims lists the processes of containerd's shim.
	runtimeShims = "pgrep -f '^[^ ]*containerd-shim-runc-v2 -namespace swarmnet -id'"
	// settingUp counts the processes of the OCI runtime that are inside of containers.
	settingUp = `ps -eo pidns=,args= | grep -v "^ *$(echo $(ps -o pidns= $$)) " | grep -cE '^[ 0-9]+(runc init|crun )'`
	// ownRuntimeShim keeps a container from sharing one.
	ownRuntimeShim = " --cap-add SYS_ADMIN"
	// containerRoute begins a request to Docker's API for a container.
	containerRoute = "curl -q -fsS --noproxy '*' --unix-socket /run/swarmnet/docker.sock http://localhost/containers/"
)

// runtimeShimOf returns the process id of containerd's shim for a container.
func (p page) runtimeShimOf(name string) string {
	p.t.Helper()
	return p.sh("n1", "echo $(ps -o ppid= -p $(swarmnet inspect --format '{{.State.Pid}}' "+name+"))")
}

// shareRuntimeShim checks whether two containers have the same shim of containerd.
func (p page) shareRuntimeShim(a, b string, want bool) {
	p.t.Helper()
	if ofA, ofB := p.runtimeShimOf(a), p.runtimeShimOf(b); (ofA == ofB) != want {
		p.t.Errorf("%s has containerd's shim %s, and %s has %s; want the same: %v", a, ofA, b, ofB, want)
	}
}

func (p page) awaitRuntimeShims(n int) {
	p.t.Helper()
	p.awaitOutput("n1", runtimeShims+" | wc -l", fmt.Sprintf("^%d$", n))
}

// The shim's working directory and log belong to its first container, which is removed here.
func TestContainersShareAShimOfContainerd(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	p := upWithWhoami(t)
	p.types("n1", "run -d --name first"+echoing)
	p.types("n1", "run -d --name neighbour"+echoing)
	p.shareRuntimeShim("first", "neighbour", true)
	p.types("n1", "rm -f first")

	p.fails(127, "run --rm"+quietWhoami+" missing", "missing")
	p.types("n1", "run -d --name greedy --memory 16m"+quietWhoami+
		` sh -c 'trap "exec dd if=/dev/zero of=/dev/null bs=64M" USR2; echo up; sleep 1d & wait'`)
	p.shareRuntimeShim("greedy", "neighbour", true)
	p.printsSoon("up", "logs", "greedy")
	p.gives("kill -s USR2 greedy && swarmnet wait greedy", "greedy 137")
	p.sh("n1", containerRoute+"greedy/json", `"OOMKilled":true`)

	p.types("n1", "run -d --name ends -v data:/data -v /etc/passwd:/mnt/passwd:ro"+echoing)
	p.shareRuntimeShim("ends", "neighbour", true)
	p.printsSoon("up", "logs", "ends")
	p.killContainerd("n1")
	p.types("n1", "kill -s TERM ends")
	p.startContainerd("n1")
	p.gives("wait ends", "7")
	p.types("n1", "run -d --name later"+echoing)
	p.shareRuntimeShim("later", "neighbour", false) // containerd may have been upgraded
	p.supervised("neighbour")
	p.supervised("later")
	p.awaitRuntimeShims(0)
}

func TestContainersAreReplacedAfterContainerdsShimIsKilled(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	p := upWithWhoami(t)
	const sleepers = "pgrep -f '^sleep 2d'"
	p.types("n1", "run -d --name apart"+ownRuntimeShim+echoing) // it keeps our shim alive
	p.types("n1", "run -d --name again --restart always"+quietWhoami+" sleep 2d")
	p.types("n1", "service create --name web --replicas 2 --restart-delay 0s --stop-signal KILL"+
		quietWhoami+" sleep 2d")
	for _, containerdIsDown := range []bool{false, true} {
		p.awaitOutput("n1", sleepers+" | wc -l", "^3$")
		shim := p.runtimeShimOf("again")
		p.sh("n1", "pgrep -P "+shim+" >/run/old")
		if containerdIsDown {
			p.killContainerd("n1")
		}
		p.sh("n1", "kill -9 "+shim)
		if containerdIsDown {
			p.startContainerd("n1")
		}
		p.awaitOutput("n1", sleepers+" | grep -xf /run/old", "^$")
		p.awaitOutput("n1", sleepers+" | wc -l", "^3$")
		p.awaitRunning("web", 2)
		p.printsSoon("inside", "exec", "again", "echo", "inside")
	}
	p.supervised("apart")
	p.types("n1", "rm -f again apart && swarmnet service rm web")
	p.awaitContainers("n1", 0)
	p.awaitOutput("n1", sleepers, "^$")
	p.awaitRuntimeShims(0)
}

// Each container may be the first or the last of its shim, while others are being created.
func TestContainersComeAndGoInContainerdsShim(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	p := upWithWhoami(t)
	p.types("n1", "run -d --name apart"+ownRuntimeShim+echoing) // it keeps our shim alive
	p.sh("n1", `for loop in 1 2 3; do
			for i in $(seq 12); do swarmnet run --rm`+quietWhoami+` sh -c 'exit 7' 2>&1 || echo $?; done >>/run/ends &
		done; wait`)
	p.awaitOutput("n1", "sort /run/ends | uniq -c", "^36 7$")
	p.awaitRuntimeShims(1)

	p.types("n1", "service create --name many --replicas 20 --stop-signal KILL"+quietWhoami+" sleep 1d")
	p.types("n1", "service rm many")
	p.awaitRuntimeShims(1)
}

// The node checks only the source of a bind mount beforehand, so this start hangs in runc.
func TestContainersKeepHungMountsFromContainerdsShim(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	p := upWithWhoami(t)
	p.types("n1", "run -d --name neighbour"+echoing)
	end := p.hangMount("/run/tree/hung")
	p.sh("n1", "ln -s tree /run/link; mkdir /run/local; mount --bind /run/local /run/local; "+
		"mount --make-shared /run/local")
	for name, flags := range map[string]string{
		"above": "-v /run/tree:/mnt", "linked": "-v /run/link:/mnt", "later": "-v /run/local:/mnt:rslave",
		"mounter": ownRuntimeShim, "host": "--pid host", "throttled": "--cpus 0.09",
	} {
		p.types("n1", "run -d --name "+name+" "+flags+quietWhoami+" sleep 1d")
		p.shareRuntimeShim(name, "neighbour", false)
	}
	p.types("n1", "service create -d --name stuck --mount type=bind,src=/run/tree,dst=/mnt --workdir /mnt/hung/below"+
		quietWhoami)
	p.awaitOutput("n1", settingUp, "^1$")
	p.types("n1", "run -d --name next"+echoing)
	p.shareRuntimeShim("next", "neighbour", true)
	p.supervised("neighbour")
	end()
}

// runc reads /etc/passwd while it creates a container, and nothing tells beforehand that this one is a pipe.
func TestContainersMoveASlowStartOutOfContainerdsShim(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart of containerd: ", restart), func(t *testing.T) {
			p := upWithWhoami(t)
			p.types("n1", "run -d --name neighbour"+echoing)
			p.sh("n1", "mkfifo /run/passwd")
			p.types("n1", "service create -d --name slow --mount type=bind,src=/run/passwd,dst=/etc/passwd"+
				quietWhoami+" sleep 2d")
			p.awaitOutput("n1", settingUp, "^1$")
			task := p.types("n1", "service ps -q slow")
			if restart {
				p.killContainerd("n1")
				p.startContainerd("n1")
			}
			p.types("n1", "run -d --name next"+echoing)
			p.supervised("next")
			p.supervised("neighbour")

			p.sh("n1", "setsid sh -c 'while :; do : >/run/passwd; sleep 0.1; done' </dev/null >/dev/null 2>&1 &")
			p.awaitRunning("slow", 1)
			p.gives("service ps -q slow", task)
			p.awaitOutput("n1", settingUp, "^0$")
			p.awaitOutput("n1", "pgrep -cf '^sleep 2d'", "^1$")
			p.awaitRuntimeShims(1)
		})
	}
}

// The first container of a shim is slow or fails, while others wait for their turns.
func TestContainersShareAShimAfterABadFirstStart(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	for name, c := range map[string]struct {
		firstStart string
		shims      int
	}{
		"slow":   {"until [ $(pgrep -cf '^sleep 2d') = 11 ]; do sleep 0.2; done", 2},
		"failed": {"until [ $(ctr -n swarmnet containers ls -q | wc -l) -ge 4 ]; do sleep 0.1; done; exit 1", 1},
	} {
		t.Run(name, func(t *testing.T) {
			p := upWithWhoami(t)
			p.sh("n1", `runtime=$(command -v `+ociRuntime+`); cp $runtime /run/real; cat >/run/wrapper <<'END'
#!/bin/sh
case "$*" in *" create "*) if mkdir /run/first 2>/dev/null; then `+c.firstStart+`; fi; esac
exec /run/real "$@"
END
				chmod +x /run/wrapper; mount --bind /run/wrapper $runtime`)
			p.types("n1", "service create -d --name many --replicas 12 --restart-delay 0s"+quietWhoami+" sleep 2d")
			p.awaitRunning("many", 12)
			p.awaitRuntimeShims(c.shims)
		})
	}
}

// A pause that catches runc while it starts a health check would block the shim of containerd 1.6.
func TestContainersArePausedAloneInContainerdsShim(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	p := upWithWhoami(t)
	p.types("n1", "run -d --name neighbour"+echoing)
	p.types("n1", "run -d --name paused --health-cmd true --health-interval 1ms"+echoing)
	p.shareRuntimeShim("paused", "neighbour", true)
	defer p.types("n1", "ps -q | xargs -r swarmnet rm -f") // a frozen process would outlast the lab
	const childrenOfRunc = "for p in $(pgrep -x runc); do pgrep -a -P $p || :; done"
	for range 15 {
		p.sh("n1", containerRoute+"paused/pause -X POST")
		p.lacks("n1", childrenOfRunc, "runc init")
		p.sh("n1", containerRoute+"paused/unpause -X POST")
	}
	p.sh("n1", containerRoute+"paused/pause -X POST")
	p.fails(125, "exec paused true", "paused")
	p.supervised("neighbour")
	p.types("n1", "rm -f paused")
	p.awaitRuntimeShims(0)
}

// Until the deadline of this exec, the shim of containerd 1.6 reports no end of a health check.
func TestContainersStayHealthyBesideAStuckExecInContainerdsShim(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	p := upWithWhoami(t)
	p.types("n1", "service create --name web --replicas 3 --health-cmd 'sleep 2' --health-interval 1ms "+
		"--health-timeout 7s --health-retries 1"+quietWhoami)
	tasks := strings.Fields(p.types("n1", "service ps -q web"))
	p.types("n1", "run -d --name neighbour"+echoing)
	p.types("n1", "run -d --name odd"+echoing)
	p.shareRuntimeShim("odd", "neighbour", true)
	p.types("n1", "exec odd sh -c 'busybox rm -f /etc/passwd; busybox mkfifo /etc/passwd'")
	p.fails(125, "exec odd true")
	p.supervised("neighbour")
	p.types("n1", "exec "+tasks[0]+" sleep 2") // outlasts the results of the checks
	p.gives("service ps -q web", strings.Join(tasks, " "))
	p.types("n1", "rm -f odd")
	p.awaitOutput("n1", settingUp, "^0$")
}

// On cgroup v2, the shim of containerd 1.6 misses the end of a command that is faster than its inotify watch.
func TestContainersLeaveNoFilesInContainerdsShim(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	p := upWithWhoami(t)
	p.types("n1", "run -d --name neighbour"+echoing)
	files := "ls -l /proc/" + p.runtimeShimOf("neighbour") + "/fd | grep -c 'inotify\\|pipe'"
	before := p.sh("n1", files)
	for range 6 {
		p.types("n1", "run --rm --network none"+quietWhoami+" true")
	}
	p.awaitOutput("n1", "n=$("+files+"); echo $n $((n <= "+before+"))", " 1$")
}
