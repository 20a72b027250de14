package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// sicknesses are scripts that break a node. They run in the node's directory. For that of the disk, that has an
// ext4 of its own.
var sicknesses = map[string]string{
	"read-only disk": `mount -o remount,errors=remount-ro $PWD/disk
		device=$(findmnt -no SOURCE $PWD/disk); echo test >/sys/fs/ext4/loop${device#/dev/loop}/trigger_fs_error`,
	"read-only images":    "mount -o bind,ro containerd containerd", // unlike the disk, this spares its database
	"read-only snapshots": "for d in containerd/*.snapshotter.*/snapshots; do mount -o bind,ro $d $d; done",
	"read-only run dir":   "mount --rbind /run/swarmnet /run/swarmnet; mount -o remount,bind,ro /run/swarmnet",
	"hung containerd":     "kill -STOP $(cat /run/containerd.pid)",
	"killed containerd":   "kill -KILL $(cat /run/containerd.pid)",
	"broken shim":         "mount --bind /bin/false $(command -v containerd-shim-runc-v2)",
	"broken runc":         "mount --bind /bin/false $(command -v " + ociRuntime + ")",
	"hung runc": `printf '#!/bin/sh\nexec sleep 1d' >/run/hung-runc; chmod +x /run/hung-runc
		mount --bind /run/hung-runc $(command -v ` + ociRuntime + ")",
}

// The sick worker n3 is the emptiest node, and nothing has found its sickness when the work begins.
func TestContainersBesideASickWorker(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	for name, sickness := range sicknesses {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := lab.Config{Binary: binary, Managers: 1, Workers: 2, Disks: strings.HasSuffix(name, "disk")}
			if err := lab.CanHaveDisks(); config.Disks && err != nil {
				t.Skip(err)
			}
			p := page{cluster{labtest.Up(t, config), t}}
			p.withWhoami(three...)
			p.succeeds(p.WaitContainerd(t.Context(), three...))
			p.createAwayFrom("n1 n2", "--name patient -p 8003:80")
			p.createAwayFrom("n2 n3", "--name bystander -p 8001:80")
			p.createAwayFrom("n3", "--name web -p 8000:80 --replicas 3 --update-failure-action rollback")
			next, err := labimage.Whoami(binary)
			p.succeeds(err)
			p.must("n1", "image", "load", "-i", imageArchive(t, "localhost/whoami:2", next))
			p.sh("n3", "cd "+p.Dir()+"/n3; "+sickness)

			began := time.Now()
			p.killTaskOn("n1", "bystander")
			p.killTaskOn("n3", "patient")
			p.types("n1", "service update -d --image localhost/whoami:2 web")
			for _, port := range []int{8001, 8003} {
				p.awaitOutput("n2", askPort(port), ".")
				t.Logf("port %d answers again after %.0f s", port, time.Since(began).Seconds())
			}
			p.awaitRunning("web", 3)
			p.gives("service inspect --format '{{.Update.State}}' web", "completed")
			p.types("n1", "service scale web=4")
			p.types("n1", "service update --hostname third web")
			for range 8 {
				p.sh("n2", askPort(8000), "third")
			}
		})
	}
}

func askPort(port int) string {
	return fmt.Sprintf("curl -q --noproxy '*' -sf --max-time 1 http://%s:%d", lab.Addr("n1"), port)
}

// createAwayFrom creates a service of whoami while some nodes are paused.
func (p page) createAwayFrom(nodes, flags string) {
	p.t.Helper()
	const setAll = "for n in %s; do swarmnet node update --availability %s $n; done"
	p.sh("n1", fmt.Sprintf(setAll, nodes, "pause"))
	p.types("n1", "service create "+flags+quietWhoami)
	p.sh("n1", fmt.Sprintf(setAll, nodes, "active"))
}

// killTaskOn kills the main process of a service's only task.
func (p page) killTaskOn(node, service string) {
	p.t.Helper()
	p.sh(node, "kill -KILL "+p.types("n1", "inspect --format '{{.Status.PID}}' "+p.awaitRunning(service, 1)[0].ID))
}

// trapMount mounts a FUSE file system on n1 whose server takes requests, and answers only the first: see fuse(4). Not
// even SIGKILL ends the wait for a request that a server has taken.
func (p page) trapMount(dir string) (end func()) {
	p.t.Helper()
	if _, err := os.Stat("/dev/fuse"); err != nil {
		p.t.Skip(err)
	}
	server := p.sh("n1", "mkdir -p "+dir+`; cd /run; exec 9<>/dev/fuse
		mount -i -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0,allow_other trap `+dir+`
		dd bs=1M count=1 status=none <&9 >init
		{ printf '\50\0\0\0\0\0\0\0'; dd if=init bs=8 skip=1 count=1 status=none; printf '\7\0\0\0\26'; } >reply
		truncate -s 40 reply; dd if=reply status=none >&9
		setsid dd bs=1M <&9 >/run/requests 2>&1 & echo $!`)
	return func() { p.sh("n1", "kill "+server+"; umount -l "+dir) }
}

func TestContainersThatSurviveSIGKILL(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	repair := p.trapMount("/run/site/nas")
	const site = " --mount type=bind,src=/run/site,dst=/mnt"
	const checked = " --health-cmd 'test ! -e /mnt/$HOSTNAME' --health-interval 1s"
	services := []struct{ name, args string }{
		{"unhealthy", checked + site + ",ro" + quietWhoami},
		{"updated", site + ",ro" + quietWhoami},
		{"crashed", site + ",ro" + quietWhoami},
		{"program", checked + site + ",ro -- swarmnet whoami"},
		{"db", checked + site + quietWhoami},
	}
	var first []string
	for i, s := range services {
		p.types("n1", fmt.Sprintf("service create --stop-grace-period 1s -p %d:80 --name %s%s", 8000+i, s.name, s.args))
		task := p.types("n1", "service ps -q "+s.name)
		first = append(first, p.types("n1", "exec "+task+" sh -c 'echo $HOSTNAME'"))
		taken := p.sh("n1", "stat -c %s /run/requests")
		p.types("n1", "exec "+task+" sh -c 'busybox stat -f /mnt/nas >/dev/null 2>&1 &'")
		p.awaitOutput("n1", "test $(stat -c %s /run/requests) -gt "+taken+" && echo hangs", "hangs")
	}
	awaitSuccessor := func(i int) {
		t.Helper()
		p.awaitOutput("n1", "answer=$("+askPort(8000+i)+") && [[ $answer != *"+first[i]+"* ]] && echo new", "new")
	}
	p.sh("n1", "cd /run/site; touch "+strings.Join(first, " "))
	p.killTaskOn("n1", "crashed")
	p.types("n1", "service update -d --force updated")
	db := len(services) - 1
	for i := range db {
		awaitSuccessor(i)
	}

	p.awaitOutput("n1", "swarmnet service ls", `db .* 0/1`)
	p.stopDaemon("n1")
	p.startDaemon("n1")
	p.awaitOutput("n1", "swarmnet doctor db", `(?s)db.1 on n1: a process survives SIGKILL.*umount -f`)
	p.gives("service ps -q db | wc -l", "1")
	repair()
	awaitSuccessor(db)
	p.types("n1", "service rm $(swarmnet service ls -q)")
	p.awaitContainers("n1", 0)
}

// The node is shown a lower limit than the kernel has, because the process ids belong to the whole machine.
func TestContainersThatLeakZombiesAreNamed(t *testing.T) {
	slowContainers(t)
	p := upWithWhoami(t)
	p.types("n1", "service create --name web"+quietWhoami)
	p.types("n1", "service create --name leak"+quietWhoami)
	p.types("n1", "exec $(swarmnet service ps -q leak) sh -c 'for i in $(busybox seq 400); do (true &); done'")
	p.sh("n1", "echo 400 >/run/pid_max; mount --bind /run/pid_max /proc/sys/kernel/pid_max")
	p.breakProgram(ociRuntime)
	p.types("n1", "service create -d --name next"+quietWhoami)
	p.awaitOutput("n1", "swarmnet doctor", `free process ids`)
	p.awaitOutput("n1", "swarmnet doctor", `(?s)task leak.1 has 4\d\d.*--limit-pids NUMBER leak`)
}
