package simulation

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// sparePrefix begins the name of a volume to which a service is switched by mistake.
const sparePrefix = "spare-"

// saysUnconfirmed matches the note of an activation that has not waited for its node.
var saysUnconfirmed = regexp.MustCompile(`has not confirmed the activation`)

// replaceHost removes a worker, and joins a machine with empty disks. Its data is still expected until a command says
// otherwise.
func (d *driver) replaceHost() {
	n := d.pickWorker()
	if n == nil || !d.connected(n) {
		return
	}
	n.powerOff()
	d.model.lost(n)
	changes := n.volumes.changes
	n.volumes = newVolumes()
	n.volumes.changes = changes
	n.isLeaving = true
	_, _ = d.api.RemoveNode(d.ctx, &pb.RemoveNodeRequest{Ref: string(n.id), Force: true})
	d.rejoin(n, false)
}

// importAndActivate restores a volume on a node, and then the volumes that the command asks for.
func (d *driver) importAndActivate() {
	n := d.pickNode()
	req := &pb.ActivateVolumeRequest{Name: d.someVolume(), Node: string(n.id), Stop: !d.flag("no-stop", 4)}
	// All requests go to one manager, which remembers the activations that wait.
	api := pb.NewControlClient(d.admin.through(d.leader()))
	imported := map[string]write{}
	for d.connected(n) && !n.mounts(req.GetName()) && d.model.usedByService(req.GetName()) {
		name := req.GetName()
		if d.activate(api, req, true) == nil {
			return
		}
		d.note("  import --activate %s on %s", name, n.name)
		d.giveUpData(n, name)
		d.model.count++
		imported[name] = d.model.count
		d.install(n, name, imported[name], false)
		d.run(time.Second)
		if c, _ := d.truth().Volume(name, n.id); !c.Imported || !d.connected(n) { // the call would wait
			return
		}
		before := d.truth()
		answer := d.activate(api, req, false)
		if len(answer.GetAwaited()) > 0 {
			req.Name = answer.GetAwaited()[0]
			continue
		}
		if answer != nil {
			for name := range imported {
				d.model.beforeActivation(name)
			}
			d.model.hears(slices.DeleteFunc(answer.GetNotes(), saysUnconfirmed.MatchString))
			for _, name := range sorted(imported) {
				d.model.activated(n, name, imported[name])
			}
			d.awaitConfirmation(n, before)
		}
		return
	}
}

// awaitConfirmation waits until the node knows of the activation, as a user does if the call has not.
func (d *driver) awaitConfirmation(n *node, before *state.State) {
	unconfirmed := func(c *model.VolumeCopy) bool {
		was, _ := before.Volume(c.Name, n.id)
		return c.Imported && c.Generation > was.Generation
	}
	const calmAfter = 3 * time.Minute // all outages have ended by then
	for end := d.now + calmAfter; d.now < end; d.run(10 * time.Millisecond) {
		if !slices.ContainsFunc(slices.Collect(d.truth().Shared().VolumesByNode(n.id)), unconfirmed) {
			return
		}
	}
	d.fail("%s does not confirm the activation", n.name)
}

// activate returns nil if the request is refused.
func (d *driver) activate(api pb.ControlClient, req *pb.ActivateVolumeRequest, dryRun bool) *pb.ActivateVolumeResponse {
	req.DryRun = dryRun
	answer, _ := api.ActivateVolume(d.ctx, req)
	return answer
}

// switchAndRollBack gives a service a new volume, prunes all nodes, and rolls the service back.
func (d *driver) switchAndRollBack() {
	v, exists := d.pickService(sharing)
	isWriter := strings.HasPrefix(v.Spec.Name, "db-") || strings.HasPrefix(v.Spec.Name, "app-")
	if !exists || !isWriter || !v.Update.Settled() || d.leader() == nil {
		return
	}
	former := v.Spec.Task.Mounts[0].Source
	v.Spec.Task.Mounts = slices.Clone(v.Spec.Task.Mounts)
	v.Spec.Task.Mounts[0].Source = d.newName(sparePrefix) + "x"
	v.Spec.Task.Mounts[0].Target += "-new" // an empty volume at the same path would be refused
	d.updateAllowingSplit(v)
	d.run(d.duration("after", 0, 15*time.Second))
	d.pruneAll()
	if d.flag("remove", 3) {
		d.forceRemove(former)
	}
	d.poll(answerWithin, func() bool { return d.leader() != nil })
	d.succeeds(d.api.RollbackService(d.ctx, ref(v.ID)))
}
