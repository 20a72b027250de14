package simulation

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/inventory"
	"github.com/swarmnet/swarmnet/manager/dispatcher"
	"github.com/swarmnet/swarmnet/model"
)

// This file has the commands and faults that change the volumes of one machine.

// isShared reports whether a volume belongs to the services that volumeModel judges.
func isShared(name string) bool {
	return name != "db" && name != "members" && !strings.HasPrefix(name, "etcd")
}

func (d *driver) pruneAll() {
	for _, n := range d.nodes {
		if len(n.volumes.dirs) > 0 && d.connected(n) { // without the managers, a node deletes nothing
			d.prune(n)
		}
	}
}

// pickHolder chooses one of the nodes that have a volume, if there are any.
func (d *driver) pickHolder(name string) *node {
	if holders := filter(d.nodes, func(n *node) bool { _, has := n.volumes.dirs[name]; return has }); len(holders) > 0 {
		return d.pickOf(holders)
	}
	return d.pickNode()
}

// prune deletes the unused volumes of a node.
func (d *driver) prune(n *node) {
	needed := dispatcher.NeedsOf(d.truth(), n.id, nil).GetServices()
	for _, name := range sorted(n.volumes.dirs) {
		if needed[name] == "" && !n.mounts(name) && isShared(name) {
			d.note("  prune %s on %s", name, n.name)
			d.model.pruned(n, name)
			n.remove(name)
		}
	}
	d.run(time.Second / 2)
}

func (d *driver) forceRemove(name string) {
	n := d.pickHolder(name)
	if _, exists := n.volumes.dirs[name]; exists && d.connected(n) && !n.mounts(name) {
		d.model.deleted(n, name)
		n.remove(name)
		d.run(time.Second / 2)
	}
}

func (n *node) remove(name string) {
	delete(n.volumes.dirs, name)
	delete(n.volumes.unmounted, name)
	n.volumes.changes++
	n.daemon.uses.Change(name, (*inventory.Use).Delete)
	n.daemon.stepVolumes()
}

// sandboxPause is the time from a sandbox's write to the user's next command.
const sandboxPause = time.Second / 2

// runSandbox writes to a volume by hand, unless that gets a warning, or each node has its own.
func (d *driver) runSandbox() {
	n, name := d.pickNode(), d.someVolume()
	t := model.Task{ID: "sandbox", ServiceName: "sandbox"}
	t.Spec.Env = []string{envTopic + string(sharing)}
	t.Spec.Mounts = []model.Mount{volumeMount(name, false)}
	t.Status.State = model.TaskRunning
	perNode := slices.ContainsFunc(d.model.sharing(name), func(o model.ServiceSpec) bool { return o.Replicas > 1 })
	isWarned := dispatcher.NeedsOf(d.truth(), n.id, []string{name}).GetWarnings() != nil
	if perNode || !d.connected(n) || isWarned || n.lacksData(t.Spec) {
		return
	}
	d.model.readsAll(t, n)
	tasks := map[model.TaskID]model.Task{t.ID: t}
	maps.Copy(tasks, n.daemon.set.Tasks)
	n.daemon.followVolumes(tasks)
	n.touch(t)
	n.daemon.followVolumes(n.daemon.set.Tasks)
	d.run(sandboxPause)
}

// importBackup puts old data with new file times on a node, after a service has used the volume.
func (d *driver) importBackup() {
	n, name := d.pickNode(), d.someVolume()
	if d.connected(n) && !n.mounts(name) && d.model.usedByService(name) {
		d.giveUpData(n, name)
		d.install(n, name, -1, false)
	}
}

// bootWithoutDisk reboots a machine with a missing or empty directory for a volume. The disk may be mounted later.
func (d *driver) bootWithoutDisk() {
	name := d.someVolume()
	n := d.pickHolder(name)
	v := &n.volumes
	_, away := v.unmounted[name]
	if n.daemon == nil || away || v.dirs[name].content == 0 || !d.model.usedByService(name) {
		return
	}
	n.daemon.stepVolumes()
	n.powerOff()
	v.unmounted[name] = v.dirs[name]
	delete(v.dirs, name)
	if d.flag("empty-folder", 2) {
		v.create(name, 0, n.clock())
	}
	d.addFault(n, d.duration("for", 2*time.Second, 10*time.Second), n.powerOn)
	returns := d.flag("mounted-later", 2)
	d.addFault(n, d.duration("away", 5*time.Second, 40*time.Second), func() {
		if dir, exists := v.unmounted[name]; exists && v.dirs[name].content == 0 && returns {
			d.note("  the disk of %s is mounted on %s", name, n.name)
			v.dirs[name] = dir
			v.changes++
		}
		delete(v.unmounted, name)
	})
}

// giveUpData records that a user forgets or replaces the data on a machine, and does not mount its disk afterwards.
func (d *driver) giveUpData(n *node, name string) {
	delete(n.volumes.unmounted, name)
	d.model.deleted(n, name)
}
