package hosts

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

// release pushes a new image of an application's own, with further files on top. It returns the script that deploys it.
func (y year) release(app application, top ...labimage.File) string {
	*y.releases++
	y.registry.push(fmt.Sprint(app.name, ":", *y.releases), top...)
	return fmt.Sprintf("sed -i 's/${RELEASE:-[0-9]*}/${RELEASE:-%d}/' /root/%s/stack.yml\n", *y.releases, app.name) +
		deployCommand(app.name)
}

// deploy replaces all tasks that can run anywhere.
func (y year) deploy() {
	y.must("n1", y.release(notes))
	y.restartMovable(notes.name+"_app", dns.name+"_server")
}

// restartMovable replaces the tasks of the movable services, except for some.
func (y year) restartMovable(except ...string) {
	for _, app := range y.apps {
		for _, s := range app.movable {
			if name := app.name + "_" + s; !slices.Contains(except, name) {
				y.must("n1", "swarmnet service update --force "+name)
			}
		}
	}
}

// badRelease deploys an application that cannot start, and nobody rolls it back. The old version must go on serving
// when its hosts reboot, and the fix must reach every slot.
func (y year) badRelease() {
	const stack = " /root/notes/stack.yml\n"
	y.must("n1", "sed -i 's/failure_action: rollback/failure_action: pause/'"+stack)
	broken := labimage.File{Name: "app/app.py", Mode: 0o644, Data: []byte("import forgotten\n")}
	y.must("n1", y.release(notes, broken)+" || true")
	y.await("n1", "swarmnet service inspect --format '{{.Update.State}}' notes_app | grep paused")
	hasOld := func(node string) bool { return y.runningOn(node, notes.name, []string{"app"}) != nil }
	for _, node := range y.shuffled() {
		if hasOld(node) {
			y.reboot(node)
		}
	}
	y.await("n1", "swarmnet service ls | grep 'notes_app .* [23]/3'")
	y.must("n1", "sed -i 's/failure_action: pause/failure_action: rollback/'"+stack+y.release(notes))
}

// updateDNS gives the DNS server an image that the nodes can only find while it runs.
func (y year) updateDNS() {
	y.must("n1", y.release(dns))
	y.await("n1", fmt.Sprint("test $(swarmnet exec dns_server.1 cat /release) = ", *y.releases))
	for _, node := range y.nodes() {
		y.await(node, "getent hosts "+registryName)
	}
}

// updateStateful replaces the tasks with volumes. Each application is down meanwhile.
func (y year) updateStateful() {
	for _, app := range y.apps {
		began := time.Now()
		for _, s := range app.stateful {
			y.must("n1", "swarmnet service update --force "+app.name+"_"+s)
		}
		if app.stateful != nil {
			y.settle()
			y.clients[app.name].allow(began, time.Now(), request.refused)
		}
	}
}

// patchDay types the steps of the manual.
func (y year) patchDay() {
	blocks, _, err := manual.Read("../../docs/operate/production.md")
	check(y.t, err)
	blocks = slices.DeleteFunc(blocks, func(b manual.Block) bool { return !strings.Contains(b.Text, "--availability") })
	if len(blocks) != 2 {
		y.t.Fatalf("the manual has %d blocks for patch day", len(blocks))
	}
	for _, node := range y.shuffled() {
		y.gather(node)
		y.outOfService(node, func() {
			y.t.Log(y.must("n1", strings.ReplaceAll(blocks[0].Text, "n2", node)))
			y.restartHost(node)
			y.must("n1", strings.ReplaceAll(blocks[1].Text, "n2", node))
		})
	}
}

// hostOfDatabase returns the host with the database of notes.
func (y year) hostOfDatabase() string {
	return y.must("n1", "swarmnet service ps --format '{{.Node}}' --filter desired-state=running notes_db")
}

// gather moves the application of notes to a host that has its database, if that has none of its tasks.
func (y year) gather(node string) {
	if node != y.hostOfDatabase() || y.runningOn(node, notes.name, []string{"app"}) != nil {
		return
	}
	others := strings.Join(slices.DeleteFunc(y.shuffled(), func(n string) bool { return n == node }), " ")
	each := func(availability string) string {
		return "for n in " + others + "; do swarmnet node update --availability " + availability + " $n; done\n"
	}
	y.must("n1", each("pause")+"swarmnet service update --force notes_app\n"+each("active"))
}

// rebootAll reboots each host without preparation. That of the database is slow, so that health checks fail meanwhile.
func (y year) rebootAll() {
	for _, node := range y.shuffled() {
		y.gather(node)
		y.firmware = 0
		if node == y.hostOfDatabase() {
			y.firmware = time.Duration(10+y.random.IntN(20)) * time.Second
		}
		y.reboot(node)
	}
}

// upgradeInTurn restarts the daemons, which resolve the names of their tasks meanwhile.
func (y year) upgradeInTurn() {
	for _, node := range y.shuffled() {
		check(y.t, y.upgrade(node))
		y.awaitNodes()
	}
}

func (y year) awaitCondition(node, condition string) {
	y.t.Helper()
	y.await("n1", "swarmnet node ls --format '{{.Hostname}}:{{.Conditions}}' | grep -x "+node+":"+condition)
}

// fillDisk leaves no space for a host's state, logs and images. It spares n1, where the commands are typed. An
// application with tasks there may fail, because their temporary files are on that disk. Updates must avoid the host.
func (y year) fillDisk() {
	node := three[1+y.random.IntN(y.hosts-1)]
	var affected []*clients
	for _, c := range y.clients {
		if y.runningOn(node, c.name, slices.Concat(c.stateful, c.movable)) != nil {
			affected = append(affected, c)
		}
	}
	began := time.Now()
	const filler = "/var/lib/containerd/filler"
	y.must(node, "fallocate -l 4G "+filler+" || cat /dev/zero >"+filler+"2 || true")
	y.awaitCondition(node, "disk")
	y.t.Log(y.must("n1", "swarmnet doctor -q | grep 'disk.*"+node+"'"))
	y.must("n1", "swarmnet service update --force notes_app; swarmnet service update --force notes_proxy")
	if left := y.runningOn(node, notes.name, notes.movable); left != nil {
		y.t.Errorf("the updates have put tasks on the full disk: %v", left)
	}
	y.must(node, "rm "+filler+"*")
	for _, c := range affected {
		c.allow(began, time.Now(), func(r request) bool { return !r.hung() })
	}
	y.awaitCondition(node, "")
	y.awaitNodes()
}

// hangMount gives a host a FUSE file system whose server never answers.
func (y year) hangMount() {
	node := y.shuffled()[0]
	y.must(node, `[ -e /dev/fuse ] || mknod /dev/fuse c 10 229
		systemd-run --unit hung sh -ec 'exec 9<>/dev/fuse
			mount -i -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0,allow_other hung /srv/shared; exec sleep 1d'`)
	y.await(node, "grep /srv/shared /proc/mounts")
	y.must("n1", "swarmnet service create -d --name reports --init --constraint node.hostname=="+node+" "+
		"--mount type=bind,src=/srv/shared,dst=/mnt,ro --image "+registryName+"/nginx:1 -- sleep 1000d")
	y.awaitCondition(node, "starts")
	y.must("n1", y.release(notes))
	y.must(node, "systemctl stop hung; umount -l /srv/shared")
	y.awaitCondition(node, "")
}

// exhaustMemory lets a task outgrow its limit. If the kernel has the memory controller only in cgroups of version 1,
// the host mounts its part of those meanwhile.
func (y year) exhaustMemory() {
	node := y.shuffled()[0]
	restart := func(before string) {
		y.must(node, "grep -w memory /sys/fs/cgroup/cgroup.controllers || { "+before+"; systemctl restart swarmnet; }")
		y.awaitNodes()
	}
	restart("mkdir /run/memory; mount -t cgroup -o memory memory /run/memory")
	y.must("n1", "swarmnet service create -d --name import --limit-memory 32m --constraint node.hostname=="+node+
		" -- sh -c 'echo reading everything; exec tail /dev/zero'")
	y.await("n1", "swarmnet doctor import | grep 'out of memory'")
	y.must("n1", "swarmnet service update --limit-memory 0 import -- sleep 1d")
	restart("umount /run/memory")
	y.reboot(node)
}

// explain checks that the commands name the reason for the end of each task, and that its output is still there.
func (y year) explain() {
	ends := map[string]int{}
	for line := range strings.Lines(y.must("n1",
		"swarmnet service ps --no-trunc --format json --filter desired-state=shutdown $(swarmnet service ls -q)")) {
		var task struct{ CurrentState, Error, StopReason string }
		check(y.t, json.Unmarshal([]byte(line), &task))
		why := cmp.Or(task.StopReason, task.Error)
		ends[why]++
		if why == "" && !strings.HasPrefix(task.CurrentState, "Complete") {
			y.t.Errorf("nothing explains %s", line)
		}
	}
	all := fmt.Sprint(ends)
	y.t.Log(all)
	for _, why := range []string{"node drained", "node shut down", "updated", "out of memory", "/srv/shared"} {
		if !strings.Contains(all, why) {
			y.t.Errorf("no task has ended with %q", why)
		}
	}
	y.must("n1", `swarmnet service logs import | grep 'reading everything'
		swarmnet service logs notes_db 2>&1 | grep 'running bootstrap script'
		systemctl is-enabled swarmnet-backup.timer
		first=$(ls /var/backups/swarmnet); systemctl start swarmnet-backup
		test ! -e /var/backups/swarmnet/$first; test -s /var/backups/swarmnet/*
		swarmnet doctor | grep backup`)
}
