package simulation

import (
	"time"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// createDataServices creates services with volumes and with shared storage, beside others. See dataChecks for what must
// hold.
func (d *driver) createDataServices() {
	volume := []model.Mount{{Type: model.MountVolume, Source: "{{.Service.Name}}", Target: "/data"}}
	for _, name := range []string{"db", "members", "fenced", "tied", "everywhere", "web", "dns"} {
		lacksLAN := name == "dns" && !d.hasLAN
		if _, exists := d.truth().ServiceByName(name); exists || lacksLAN || d.flag("no-"+name, 4) {
			continue
		}
		spec := newSpec(name, data)
		spec.Networks = []model.NetworkAttachment{{Network: "app"}}
		t := &spec.Task
		switch name {
		case "db":
			t.Mounts = volume
		case "members":
			t.Mounts, t.Placement.MaxPerNode, spec.Replicas, spec.KeepAddresses = volume, 1, 3, true
			spec.Labels = perNodeVolumes
		case "fenced":
			t.Mounts = []model.Mount{{Type: model.MountBind, Source: "/shared", Target: "/data"}}
			t.NodeLoss = model.NodeLossPolicy{Action: model.NodeLossFence, FenceAfter: model.MinFenceAfter}
		case "tied":
			t.Placement.Constraints = []string{"node.hostname==n4"}
		case "everywhere":
			spec.Mode, spec.Replicas = model.Global, 0
		case "web":
			spec.Replicas = 3
		case "dns":
			t.NodeLoss.FenceAfter, t.StopGracePeriod, spec.Update.Order = model.MinFenceAfter, time.Second, model.StartFirst
			spec = d.withAddress(spec)
		}
		d.succeeds(d.createService(d.drawAddress(spec)))
	}
}

func (d *driver) updateData() {
	v, ok := d.pickService(data)
	switch {
	case !ok:
		return
	case !v.Spec.Mode.HasSlots() || !d.flag("scale", 2):
		v.Spec.Task.ForceUpdate++
	case v.Spec.Name == "members" || v.Spec.Name == "web":
		v.Spec.Replicas = pick[uint32](d, "to", 0, 1, 2, 3)
	default:
		v.Spec.Replicas = 1 - v.Spec.Replicas
	}
	d.succeeds(d.updateService(v))
}

// loseWriter stops the daemon beside a task with fencing. The leader's clock may jump while that still runs.
func (d *driver) loseWriter() {
	if fenced := filter(d.nodes, (*node).runsFencedTask); len(fenced) > 0 {
		n := d.pickOf(fenced)
		d.addFault(n, 20*time.Second, n.start)
		n.stop()
		d.run(d.duration("after", 0, 6*time.Second))
		if d.flag("step-clock", 2) {
			d.stepClock()
		}
	}
}

// releaseData lets the database start empty elsewhere, if the managers accept that.
func (d *driver) releaseData() {
	d.data.hasInterventions = true
	if _, err := d.api.ReleaseSlot(d.ctx, &pb.ReleaseSlotRequest{Service: "db", Slot: 1}); err == nil {
		d.data.release("db.1")
	}
}
