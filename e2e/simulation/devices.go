package simulation

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const gpu = "nvidia.com/gpu=all"

// drawHost gives some containers a GPU, and some host access.
func (d *driver) drawHost(c *model.Container) {
	if !d.hasDevices {
		return
	}
	c.HostAccess.Privileged = d.flag("privileged", 4)
	if d.flag("gpu", 2) {
		c.CDIDevices = []string{gpu}
	}
}

// deployReaderFirst sends a stack whose reader needs a GPU, and whose writer has a fixed node. No other node may be reserved
// for their volume.
func (d *driver) deployReaderFirst() {
	isFirstUse := len(d.services(sharing)) == 0 && len(d.model.byName) == 0 && d.model.reserved == nil
	if !d.hasDevices || !isFirstUse || d.flag("skip", 2) {
		return
	}
	reader, writer := newSpec("reader-a", sharing), newSpec("pinned-a", sharing)
	reader.Task.Mounts, reader.Task.Container.CDIDevices = []model.Mount{volumeMount("a", true)}, []string{gpu}
	on := d.pickNode()
	writer.Task.Mounts, writer.Task.Placement.Constraints = []model.Mount{volumeMount("a", false)}, []string{"node.hostname==" + on.name}
	companion := wire.ServiceSpecToProto(writer)
	d.store(&pb.CreateServiceRequest{Spec: wire.ServiceSpecToProto(reader), Companions: []*pb.ServiceSpec{companion}})
	if reserved := d.model.reserved; reserved != nil && reserved != on {
		d.fail("volume a is reserved on %s, and its stack writes on %s", reserved.name, on.name)
	}
	d.store(&pb.CreateServiceRequest{Spec: companion})
}

// changeDriver installs or removes the driver of a worker's GPU.
func (d *driver) changeDriver() {
	if !d.hasDevices {
		return
	}
	n := d.pickOf(d.nodes[d.managerCount:])
	if n.devices == nil {
		n.devices = []string{gpu}
	} else {
		n.devices = nil
	}
	d.restart(n) // the next session has the new description
}
