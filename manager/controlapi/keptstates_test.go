package controlapi_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestPollingKeepsFewStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSecretCluster(t)
		for _, name := range []string{"first", "second"} {
			spec := model.NetworkSpec{Name: name, Driver: model.DriverOverlay}
			network := model.Network{ID: model.NetworkID(model.NewID()), Spec: spec}
			c.apply(state.CreateNetwork{Network: network})
		}
		page := func(token string) (*pb.ListNetworksResponse, error) {
			return c.api.ListNetworks(t.Context(), &pb.ListNetworksRequest{PageSize: 1, PageToken: token})
		}
		begin := func() (token string) {
			first, err := page("")
			c.wants("")(first, err)
			return first.GetNextPageToken()
		}
		// poll reads a whole list, and changes the cluster. It returns the token of the last page.
		poll := func() string {
			token := begin()
			c.wants("")(page(token))
			c.apply(state.CreateNode{Node: model.Node{ID: nodeID(fmt.Sprint(c.s.Revision()))}})
			return token
		}

		slow := begin()
		poll() // at the revision of the slow list
		finished := poll()
		for range 7 {
			poll()
		}
		c.wants("")(page(finished))
		poll()
		c.wants("not retained any more")(page(finished))
		c.wants("")(page(slow))
	})
}
