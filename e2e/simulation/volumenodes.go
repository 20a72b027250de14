package simulation

import (
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/inventory"
	"github.com/swarmnet/swarmnet/manager/dispatcher"
	"github.com/swarmnet/swarmnet/model"
)

// This file has the commands and faults that change the volumes of one machine.

// connected reports whether the managers answer a node. Otherwise it prunes nothing, and warns of every volume.
func (s *schedule) connected(n *node) bool {
	d, leader := n.daemon, s.group.leader
	return d != nil && d.welcomed && leader != nil && s.talks(n, d.stream.manager) && s.talks(d.stream.manager, leader)
}

func (s *schedule) prune(n *node) {
	if !s.connected(n) {
		return
	}
	needed := dispatcher.NeedsOf(s.group.truth(), n.id, nil).GetServices()
	for _, name := range sorted(n.volumes.dirs) {
		if needed[name] == "" && !n.mounts(name) {
			s.note("prune %s on %s", name, n.name)
			s.model.pruned(n, name)
			n.remove(name)
		}
	}
	s.run(time.Second / 2)
}

func (s *schedule) forceRemove(n *node) {
	name := s.someVolume()
	if _, exists := n.volumes.dirs[name]; exists && s.connected(n) && !n.mounts(name) {
		s.note("volume rm --force %s on %s", name, n.name)
		s.model.deleted(n, name)
		n.remove(name)
		s.run(time.Second / 2)
	}
}

func (n *node) remove(name string) {
	delete(n.volumes.dirs, name)
	delete(n.volumes.unmounted, name)
	n.volumes.changes++
	n.daemon.uses.Change(name, (*inventory.Use).Delete)
	n.daemon.stepVolumes()
}

// warns reports whether a command on a node is told that a volume's current data is elsewhere.
func (s *schedule) warns(n *node, name string) bool {
	return dispatcher.NeedsOf(s.group.truth(), n.id, []string{name}).GetWarnings() != nil
}

// sandboxPause is the time from a sandbox's write to the user's next command.
const sandboxPause = time.Second / 2

// runSandbox writes to a volume by hand, unless that gets a warning, or each node has its own.
func (s *schedule) runSandbox(n *node) {
	name := s.someVolume()
	t := model.Task{ID: "sandbox", ServiceName: "sandbox"}
	t.Spec.Mounts = []model.Mount{volumeMount(name, false)}
	t.Status.State = model.TaskRunning
	perNode := slices.ContainsFunc(s.model.sharing(name), func(o model.ServiceSpec) bool { return o.Replicas > 1 })
	if perNode || !s.connected(n) || s.warns(n, name) || n.lacksData(t.Spec) {
		return
	}
	s.note("run on %s with %s", n.name, name)
	s.model.readsAll(t, n)
	tasks := map[model.TaskID]model.Task{t.ID: t}
	maps.Copy(tasks, n.daemon.set.Tasks)
	n.daemon.followVolumes(tasks)
	n.touch(t)
	n.daemon.followVolumes(n.daemon.set.Tasks)
	s.run(sandboxPause)
}

// importBackup puts old data with new file times on a node, after a service has used the volume.
func (s *schedule) importBackup(n *node) {
	name := s.someVolume()
	if s.connected(n) && !n.mounts(name) && s.model.usedByService(name) {
		s.note("import %s on %s", name, n.name)
		s.model.deleted(n, name)
		delete(n.volumes.unmounted, name)
		s.install(n, name, -1, false)
	}
}

// bootWithoutDisk reboots a machine with a missing or empty directory for a volume. The disk may be mounted later.
func (s *schedule) bootWithoutDisk(n *node) {
	name := s.someVolume()
	v := &n.volumes
	_, away := v.unmounted[name]
	if n.daemon == nil || away || v.dirs[name].content == 0 || !s.model.usedByService(name) {
		return
	}
	s.note("%s boots without the disk of %s", n.name, name)
	n.daemon.stepVolumes()
	n.powerOff()
	v.unmounted[name] = v.dirs[name]
	delete(v.dirs, name)
	if s.rnd.IntN(2) == 0 {
		v.create(name, 0, n.clock())
	}
	s.after(s.between(2*time.Second, 10*time.Second), n.powerOn)
	s.after(s.between(5*time.Second, 40*time.Second), func() {
		if dir, exists := v.unmounted[name]; exists && v.dirs[name].content == 0 && s.rnd.IntN(2) == 0 {
			s.note("the disk of %s is mounted on %s", name, n.name)
			v.dirs[name] = dir
			v.changes++
		}
		delete(v.unmounted, name)
	})
}

// forgotten records `volume forget`. Its user does not mount the disk afterwards.
func (s *schedule) forgotten(n *node, name string) {
	delete(n.volumes.unmounted, name)
	if s.model != nil {
		s.model.deleted(n, name)
	}
}
