package controlapi_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// changingCluster calls change whenever the API waits for a new state.
type changingCluster struct {
	*secretCluster
	change func()
}

func (c changingCluster) Changed() <-chan struct{} {
	c.change()
	return nil
}

func TestActivationWaitsForItsNode(t *testing.T) {
	for _, nodeAnswers := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c := newSecretCluster(t)
			id := nodeID("spare")
			description := model.NodeDescription{Hostname: "spare", FeatureLevel: version.FeatureLevel}
			c.apply(state.CreateNode{Node: model.Node{ID: id}},
				state.OpenSession{Node: id, Manager: id, NewEpoch: true, Description: description})
			report := func(imported bool) {
				n, _ := c.s.Node(id)
				volume := model.VolumeReport{Name: "data", HasData: true, Imported: imported}
				c.apply(state.ReportVolumes{Node: id, Epoch: n.Epoch, Reports: []model.VolumeReport{volume}})
			}
			report(true)
			api := controlapi.New(changingCluster{c, func() {
				if nodeAnswers {
					report(false)
				}
			}})

			answer, err := api.ActivateVolume(t.Context(), &pb.ActivateVolumeRequest{Name: "data", Node: "spare"})
			if err != nil {
				t.Fatal(err)
			}
			record, _ := c.s.Volume("data", id)
			if !record.Current() || record.Imported == nodeAnswers {
				t.Errorf("the node answers: %t; the call has left the record %+v", nodeAnswers, record)
			}
			warns := slices.ContainsFunc(answer.GetNotes(), func(note string) bool {
				return strings.Contains(note, "spare has not confirmed the activation")
			})
			if warns == nodeAnswers {
				t.Errorf("the node answers: %t; the notes are %q", nodeAnswers, answer.GetNotes())
			}
		})
	}
}
