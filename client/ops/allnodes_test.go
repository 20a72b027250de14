package ops

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/swarmnet/swarmnet/model"
)

func TestOnlySomeNodesAreAskedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const down = 7
		nodes := make([]Node, 200)
		for i := range nodes {
			nodes[i].Description.Hostname = fmt.Sprint("n", i)
			nodes[i].Status.State = model.NodeReady
		}
		nodes[down].Status.State = model.NodeDown
		var asked atomic.Int32
		release := make(chan struct{})
		go func() {
			synctest.Wait()
			if asked.Load() != nodesAtOnce {
				t.Errorf("%d nodes are asked at once", asked.Load())
			}
			close(release)
		}()
		answers := eachNode(nodes, func(n Node) (string, error) {
			asked.Add(1)
			<-release
			return n.Name(), nil
		})
		for i, n := range nodes {
			answered := answers[i] == Answer[string]{Node: n.Name(), Value: n.Name()}
			if answered == (i == down) {
				t.Errorf("%s: %+v", n.Name(), answers[i])
			}
		}
	})
}
