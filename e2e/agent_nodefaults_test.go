package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/model"
)

// breakProgram makes a program fail in the mount namespace of n1.
func (p page) breakProgram(name string) (repair func()) {
	p.t.Helper()
	path := p.sh("n1", "command -v "+name)
	p.sh("n1", "mount --bind /bin/false "+path)
	return func() { p.sh("n1", "umount -l "+path) }
}

// awaitRejection waits until a task of a service has been rejected with a cause.
func (p page) awaitRejection(service string, cause model.CauseCode) {
	p.t.Helper()
	const format = "'{{.Status.State}} <{{.Status.Cause.Code}}> {{.Status.Err}}'"
	p.awaitOutput("n1", "swarmnet inspect --format "+format+" $(swarmnet service ps -q "+service+")",
		fmt.Sprintf("rejected <%s>", cause))
}

// rejects creates a service whose task must be rejected with a cause, and removes it.
func (p page) rejects(service string, cause model.CauseCode, args string) {
	p.t.Helper()
	p.types("n1", "service create -d --restart-condition none --name "+service+" "+args)
	p.awaitRejection(service, cause)
	p.types("n1", "service rm "+service)
}

func TestContainersBlameOnlyABrokenRuntime(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	p := upWithWhoami(t)
	p.rejects("command", model.CauseNotFound, quietWhoami+" missing")
	p.rejects("workdir", "", "--workdir /bin/sh/below"+quietWhoami)
	p.rejects("small", "", "--mount type=volume,src=small,dst=/bin,volume-opt=type=tmpfs,volume-opt=device=tmpfs,"+
		"volume-opt=o=size=4k"+quietWhoami)
	for _, program := range []string{ociRuntime, "containerd-shim-runc-v2"} {
		repair := p.breakProgram(program)
		p.rejects(program, model.CauseRuntime, quietWhoami)
		repair()
	}
	p.awaitContainers("n1", 0)
	p.sh("n1", "for d in "+p.Dir()+"/n1/containerd/*.snapshotter.*/snapshots; do mount -o bind,ro $d $d; done")
	p.rejects("snapshotter", model.CauseRuntime, quietWhoami)
}

func TestContainersBlameAFullDisk(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}}
	images := p.Dir() + "/n1/containerd"
	p.sh("n1", "mkdir -p "+images+"; mount -t tmpfs -o size=256m tmpfs "+images)
	p.withWhoami("n1")

	p.sh("n1", "mkdir -p "+p.volumesOf("n1")+"; mount -t tmpfs -o size=64k tmpfs "+p.volumesOf("n1"))
	p.rejects("volume", model.CauseNoSpace, "--mount src=data,dst=/bin"+quietWhoami)

	// With each size, another file is the first that does not fit.
	for i, limit := range []string{"nr_inodes=3", "size=4k", "size=16k", "size=20k"} {
		p.awaitOutput("n1", "ls "+tasksDir, "^$")
		p.sh("n1", "mount -t tmpfs -o "+limit+" tmpfs "+tasksDir)
		p.rejects(fmt.Sprint("run", i), model.CauseNoSpace, quietWhoami)
		p.awaitOutput("n1", "ls "+tasksDir, "^$")
		p.sh("n1", "umount -l "+tasksDir)
	}

	p.serveRegistry("n1").Push("1", release(t, "one", 16<<20))
	p.sh("n1", "mount -o remount,size=$(($(df -k --output=used "+images+" | tail -1) + 8192))k "+images)
	p.rejects("pull", model.CauseNoSpace, "--dns 192.0.2.254 --image "+localRegistry+"/app:1")
	p.sh("n1", "mount -o remount,size=256m "+images)

	p.awaitContainers("n1", 0)
	p.sh("n1", "mount -o remount,nr_inodes=$(($(df --output=iused "+images+" | tail -1) + 1)) "+images)
	p.rejects("inodes", model.CauseNoSpace, quietWhoami)
}

const tasksDir = "/run/swarmnet/tasks"

func TestContainersKeepTheirHealthWithoutRunc(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	p.types("n1", "service create --name web --health-cmd true --health-interval 200ms --health-retries 1"+quietWhoami)
	task := p.types("n1", "service ps -q web")
	repair := p.breakProgram(ociRuntime)
	p.awaitOutput("n1", "cat "+p.Log("n1"), "cannot run a health check")
	repair()
	p.awaitOutput("n1", "cat "+p.Log("n1"), "a health check runs again")
	p.gives("service ps -q web", task)

	p.types("n1", "exec "+task+" busybox rm /bin/sh")
	p.printsSoon("unhealthy: command not found", "service", "ps", "--no-trunc", "web")
}

// runc cannot run a check in a working directory that is gone, but that is no fault of the node.
func TestContainersAreUnhealthyWithoutTheirWorkingDirectory(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	p.sh("n1", "mkdir -p /run/site/release")
	p.types("n1", "service create --name web --health-cmd true --health-interval 200ms --health-retries 1 "+
		"--mount type=bind,src=/run/site,dst=/site,ro --workdir /site/release"+quietWhoami)
	p.sh("n1", "rmdir /run/site/release")
	p.printsSoon("unhealthy: ", "service", "ps", "--no-trunc", "web")
	p.gives("node ls --format '<{{.Conditions}}>'", "<>")
}

func TestContainersGetOOMScoresByReservation(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	const tenth = "--reserve-memory $(awk '/MemTotal/ { print int($2 / 10) - 1 }' /proc/meminfo)k"
	for kind, workload := range map[string]string{"container": quietWhoami, "program": " --"} {
		for score, flags := range map[string]string{"1000": "", "900": tenth, "950": tenth + " --oom-score-adj 950"} {
			p.types("n1", "service create -d --name "+kind+score+" "+flags+workload+
				" sh -c 'cat /proc/self/oom_score_adj; sleep 1d'")
			p.awaitOutput("n1", "swarmnet service logs --raw "+kind+score, "^"+score+"$")
		}
	}
	p.awaitOutput("n1", "for p in $(pgrep -f '^swarmnet shim'); do cat /proc/$p/oom_score_adj; done | sort -u",
		"^"+p.sh("n1", "cat /proc/self/oom_score_adj")+"$")
}

// hangMount mounts a FUSE file system on n1 whose server never answers.
func (p page) hangMount(dir string) (end func()) {
	p.t.Helper()
	if _, err := os.Stat("/dev/fuse"); err != nil {
		p.t.Skip(err)
	}
	server := p.sh("n1", "mkdir -p "+dir+`; exec 9<>/dev/fuse
		mount -i -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0,allow_other hung `+dir+`
		setsid sleep 1d </dev/null >/dev/null 2>&1 & echo $!`)
	return func() { p.sh("n1", "kill "+server+"; umount -l "+dir) }
}

func TestContainersStartBesideAHungMount(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	p.types("n1", "volume create --label a=b data")
	defer p.hangMount(p.volumesOf("n1") + "/data")()
	end := p.hangMount("/run/hung")
	p.stopDaemon("n1")
	p.startDaemon("n1")
	const bind = "--mount type=bind,src=/run/hung,dst=/mnt,ro"
	stuck := map[string]string{
		"containers": "--replicas 9 " + bind + quietWhoami,
		"programs":   "--replicas 9 " + bind + " -- sleep 1d",
		"volume":     "--mount src=data,dst=/mnt" + quietWhoami,
	}
	for name, args := range stuck {
		p.mustSoon("n1", strings.Fields("service create -d --name "+name+" "+args)...)
		p.printsSoon("waiting for a file system", "service", "ps", "--no-trunc", name)
	}
	p.awaitOutput("n1", "pgrep -f '^swarmnet shim( containers)?$'", "^$")
	p.types("n1", "service create --name web --mount src=other,dst=/mnt"+quietWhoami)
	p.types("n1", "volume ls && swarmnet system df")
	p.types("n1", "doctor || test $? = 1")
	for name := range stuck {
		p.awaitRejection(name, model.CauseStuck)
	}
	p.types("n1", "service rm containers volume")
	end()
	p.awaitRunning("programs", 9)
}

// The node checks no directory of PATH beforehand, so these starts hang in their shims.
func TestContainersStartBesideHungShims(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	defer p.hangMount("/run/hung")()
	const shims = "pgrep -cf '^swarmnet shim$'"
	p.types("n1", "service create -d --name stuck --replicas 9 --stop-grace-period 1s -e PATH=/run/hung -- sleep 1d")
	p.awaitOutput("n1", shims, "^9$")
	p.gives("run --rm"+quietWhoami+" echo started", "started")
	p.types("n1", "service rm stuck")
	p.awaitOutput("n1", shims, "^0$")
}

// The fill begins first, and waits as it would for that of another task.
func TestContainersTellSlowStartsFromStuckOnes(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	defer p.hangMount("/run/hung")()
	p.types("n1", "volume create data")
	filler := p.sh("n1", "exec 9<"+p.volumesOf("n1")+"/data; flock 9; setsid sleep 1d >/dev/null 2>&1 & echo $!")
	const create = "service create -d --restart-condition none --name "
	p.types("n1", create+"slow --mount src=data,dst=/mnt"+quietWhoami)
	p.awaitOutput("n1", "ctr -n swarmnet containers ls -q", ".")

	p.sh("n1", `printf '#!/bin/sh\ncase "$*" in *" create "*) exec sleep 1d; esac' >/run/hung-runc
		chmod +x /run/hung-runc; mount --bind /run/hung-runc $(command -v runc)`)
	p.types("n1", create+"runc"+quietWhoami)
	p.types("n1", create+"program -e PATH=/run/hung -- sleep 1d")
	for range 300 { // the deadline is longer than the usual waits
		if strings.Contains(strings.ToLower(p.types("n1", "service ps program")), "rejected") {
			break
		}
		time.Sleep(time.Second)
	}
	p.awaitRejection("program", model.CauseStuck)
	p.awaitRejection("runc", model.CauseStuck)
	p.awaitOutput("n1", "pgrep -cf '^sleep 1d'", "^2$") // those of this test

	p.sh("n1", "umount -l $(command -v runc); kill "+filler)
	p.awaitRunning("slow", 1)
}
