package simulation

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/model"
)

// switchRound is the time after which a node tests the tunnel to silent nodes again.
const switchRound = 2 * time.Second

// reportSwitch answers the SwitchRevision of the applied set. The tunnel works wherever two machines reach each other.
func (d *daemon) reportSwitch() {
	set := d.kernel.set
	report := model.SwitchReport{Revision: set.Cluster.SwitchRevision}
	for _, peer := range d.w.nodes {
		n, isMember := set.Nodes[peer.id]
		isTested := report.Revision != 0 && isMember && n.Description.CanEncrypt() && n.Status.State != model.NodeDown
		if isTested && !d.w.reaches(d.node, peer) {
			report.NoTunnel = append(report.NoTunnel, n.Name())
		}
	}
	report = report.Bounded()
	if len(report.NoTunnel) > 0 {
		d.afterOnce(&d.retestsSwitch, switchRound, d.reportSwitch)
	}
	if !report.Equal(d.switchReport) {
		d.switchReport = report
		d.tell(func(s *session.Session) { s.Switch(report) })
	}
}
