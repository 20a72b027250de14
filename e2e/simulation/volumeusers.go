package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// cacheVolume is the volume of the services that ask for a failover.
const cacheVolume = "cache"

// slotTemplate ends the name of a volume that each slot has for itself.
const slotTemplate = "{{.Task.Slot}}"

var perNodeVolumes = map[string]string{ownlabels.PerNodeVolumes: "true"}

// This file has the commands for services that share volumes by name. volumeModel must hear each answer, so their users
// wait for managers that work.

func (d *driver) someVolume() string { return pick(d, "volume", "a", "b") }

func volumeMount(name string, readOnly bool) model.Mount {
	return model.Mount{Type: model.MountVolume, Source: name, Target: "/" + name[:1], ReadOnly: readOnly}
}

// someService returns the spec of a service with data.
func (d *driver) someService(volume string) model.ServiceSpec {
	kind := pick(d, "kind", "db", "db", "app", "reader", "reader", "job", "members", "backup", "pinned", "pinned", "cache")
	spec := newSpec(kind+"-"+volume, sharing)
	t := &spec.Task
	d.drawHost(t.Container)
	t.Mounts = []model.Mount{volumeMount(volume, kind == "reader")}
	switch kind {
	case "app":
		others := []model.Mount{
			{Type: model.MountBind, Source: "/srv"}, {Type: model.MountBind, Source: "/etc", ReadOnly: true},
			{Type: model.MountVolume}, {Type: model.MountTmpfs},
		}
		t.Mounts = append(t.Mounts, others[pick(d, "mount", 0, 1, 2, 3)])
		t.Mounts[1].Target = "/other"
	case "job":
		spec.Mode = model.ReplicatedJob
		t.Restart.Condition = model.RestartOnFailure
		t.Mounts[0].ReadOnly = d.flag("read-only", 2)
	case "members":
		spec.Replicas = 2
		t.Mounts[0].Source += slotTemplate
	case "backup":
		t.Mounts = []model.Mount{volumeMount("a", true), volumeMount("b", true)}
	case "pinned":
		t.Placement.Constraints = []string{"node.hostname==" + d.pickNode().name}
	case "cache":
		t.Mounts[0].Source = cacheVolume
		t.NodeLoss.Action = model.NodeLossReplace
	}
	return spec
}

// deploy creates the services of a stack whose names are free, in the way of our client or of Docker's.
func (d *driver) deploy() {
	var specs []model.ServiceSpec
	volume := d.someVolume()
	for range pick(d, "count", 1, 1, 2, 3, 3) {
		spec := d.drawAddress(d.someService(volume))
		_, taken := d.truth().ServiceByName(spec.Name)
		if !taken && !slices.ContainsFunc(specs, func(o model.ServiceSpec) bool { return o.Name == spec.Name }) {
			specs = append(specs, spec)
		}
	}
	byDocker := d.flag("by-docker", 2)
	for i, spec := range specs {
		d.drawOwner(&spec)
		req := &pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(spec), MoreMayFollow: byDocker}
		if !byDocker {
			req.Companions = ordered.Map(specs[i+1:], wire.ServiceSpecToProto)
		}
		d.note("  deploy %s %v, which writes %v", spec.Name, spec.Task.Placement.Constraints, spec.Task.WritableVolumes())
		d.store(req)
		d.run(d.between(0, time.Second/2))
		if v, ok := d.truth().ServiceByName(spec.Name); ok && !v.Removing && d.flag("edit", 4) { // while it starts
			d.change(v)
		}
	}
}

func (d *driver) store(req *pb.CreateServiceRequest) {
	_, taken := d.truth().ServiceByName(req.GetSpec().GetName())
	if d.leader() != nil && !taken {
		d.allowingSplit(req.GetSpec(), func() (*pb.Service, error) { return d.api.CreateService(d.ctx, req) })
	}
}

// allowingSplit sends a spec. If its replicas are refused because of their volumes, it follows the advice, and asks for
// a volume on each node.
func (d *driver) allowingSplit(spec *pb.ServiceSpec, send func() (*pb.Service, error)) {
	spec.Labels = nil
	answer, err := send()
	if err != nil && strings.Contains(err.Error(), ownlabels.PerNodeVolumes) {
		d.note("  with a volume on each node")
		spec.Labels = perNodeVolumes
		for _, m := range spec.GetTask().GetMounts() {
			d.model.separates(m.GetSource())
		}
		answer, err = send()
	}
	d.succeeds(answer, err)
}

// succeeds takes the answer of a command that must not be refused.
func (d *driver) succeeds(answer *pb.Service, err error) {
	if err != nil {
		d.fail("the command is refused: %v", err)
	}
	d.model.hears(answer.GetStatus().GetWarnings())
}

// edit changes a service with one of the commands for that.
func (d *driver) edit() {
	oneIn := 5
	if v, ok := d.pickService(sharing); ok {
		d.change(v)
		if v, exists := d.truth().Service(v.ID); exists && v.Spec.Replicas == 0 { // no task protects its volumes now
			oneIn = 2
		}
	}
	if d.flag("prune", oneIn) {
		d.run(3 * time.Second)
		d.pruneAll()
	}
}

func (d *driver) change(v model.Service) {
	action := pick(d, "do", "update", "rm", "redeploy", "rename", "scale", "scale", "constrain", "rollback")
	if d.leader() == nil || d.refusedInGroup(v, action) {
		return
	}
	switch action {
	case "rm":
		d.removeService(v.ID)
		return
	case "rename":
		v.Spec.Name += "2"
		fallthrough
	case "redeploy":
		d.removeService(v.ID)
		d.store(&pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(v.Spec)})
		return
	case "rollback":
		if v.Previous != nil {
			d.succeeds(d.api.RollbackService(d.ctx, ref(v.ID)))
		}
		return
	case "scale":
		v.Spec.Replicas = []uint32{1, pick[uint32](d, "from-one-to", 0, 2), 1}[v.Spec.Replicas]
		if v.Spec.ChoosesAddresses() {
			v.Spec.Replicas = min(v.Spec.Replicas, 1)
		}
	case "constrain":
		v.Spec.Task.Placement.Constraints = []string{"node.hostname==" + d.pickNode().name}
	case "update":
		v.Spec.Task.ForceUpdate++
		v.Spec.Task.Placement.Constraints = nil
	}
	d.updateAllowingSplit(v)
}

// releaseShared may be refused, because nothing has advised it.
func (d *driver) releaseShared() {
	if v, ok := d.pickService(sharing); ok && d.leader() != nil && !d.refusedInGroup(v, "release") {
		req := &pb.ReleaseSlotRequest{Service: string(v.ID), Slot: 1, Node: string(d.pickNode().id), Stop: !d.flag("no-stop", 4)}
		answer, _ := d.api.ReleaseSlot(d.ctx, req)
		d.succeeds(answer, nil)
	}
}

func (d *driver) updateAllowingSplit(v model.Service) {
	req := updateOf(v)
	d.allowingSplit(req.GetSpec(), func() (*pb.Service, error) { return d.api.UpdateService(d.ctx, req) })
}

func (d *driver) removeService(id model.ServiceID) {
	_, _ = d.api.RemoveService(d.ctx, ref(id))
	d.model.removedAt[id] = d.truth().Revision()
}
