package simulation

import (
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const gpu = "nvidia.com/gpu=all"

// RunWithDevices is RunWithMoves with services that need a GPU, whose drivers come and go.
func RunWithDevices(seed uint64) (failures, trace []string) {
	s := withData(seed)
	s.drawsDevices = true
	for _, n := range s.nodes[managers:] {
		s.setDevices(n, []string{gpu})
	}
	s.run(5 * time.Second)
	return s.runVolumeUsers(8)
}

// drawHost gives some containers a GPU, and some host access.
func (s *schedule) drawHost(c *model.Container) {
	if !s.drawsDevices {
		return
	}
	c.HostAccess.Privileged = s.rnd.IntN(4) == 0
	if s.rnd.IntN(2) == 0 {
		c.CDIDevices = []string{gpu}
	}
}

// changeDriver sometimes installs or removes the driver of a worker.
func (s *schedule) changeDriver() {
	if !s.drawsDevices || s.rnd.IntN(6) != 0 {
		return
	}
	n := s.nodes[managers+s.rnd.IntN(len(s.nodes)-managers)]
	if n.devices == nil {
		s.setDevices(n, []string{gpu})
	} else {
		s.setDevices(n, nil)
	}
}

// installDrivers lets the tasks run whose data is on a node without a GPU.
func (s *schedule) installDrivers() {
	for _, n := range s.nodes {
		if s.drawsDevices && n.devices == nil {
			s.setDevices(n, []string{gpu})
		}
	}
}

func (s *schedule) setDevices(n *node, names []string) {
	s.note("%s offers %v", n.name, names)
	n.devices = names
	if n.daemon != nil { // the next session has the new description
		n.stop()
		n.start()
	}
}
