package model

import "testing"

// A fenced task starts on another node, so a default that outlasted a new volume would start it without its data.
func TestImpliedFencingFollowsTheSpec(t *testing.T) {
	fenced := ServiceSpec{KeepAddresses: true}.WithLANDefaults(true)
	withVolume := fenced
	withVolume.Task.Mounts = []Mount{{Type: MountVolume, Source: "data", Target: "/data"}}
	asked := withVolume
	asked.Task.NodeLoss.Implied = false
	for name, row := range map[string]struct {
		spec ServiceSpec
		want NodeLossAction
	}{
		"a fixed address":      {fenced, NodeLossFence},
		"an automatic address": {ServiceSpec{}.WithLANDefaults(true), NodeLossReplace},
		"off the LAN again":    {fenced.WithLANDefaults(false), NodeLossReplace},
		"a new volume":         {withVolume.WithLANDefaults(true), NodeLossWait},
		"the user's choice":    {asked.WithLANDefaults(false), NodeLossFence},
	} {
		if got := row.spec.Task.OnNodeLoss(); got != row.want {
			t.Errorf("%s: got %s, want %s", name, got, row.want)
		}
	}
}
