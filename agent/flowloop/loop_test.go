package flowloop

import (
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/doctor/flows"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// oneSandbox is the path of the sandbox box.
type oneSandbox string

func (oneSandbox) List() ([]string, error) { return []string{"box"}, nil }
func (s oneSandbox) Path(string) string    { return string(s) }

func TestKernelCountsOutlastFailuresTidyingAndCrashes(t *testing.T) {
	box, node := kerneltest.NewNamespace(t), kerneltest.NewNamespace(t)
	kerneltest.Veth(t, 1500, kerneltest.End{NS: box, Name: "eth0", Addrs: []string{"10.0.1.2/24"}},
		kerneltest.End{NS: node, Name: "eth0", Addrs: []string{"10.0.1.3/24"}})
	l := New(Config{
		File: filepath.Join(t.TempDir(), "flows"), Sandboxes: oneSandbox(box.Path), Clocks: &nft.Clocks{},
		Logger: slog.New(slog.DiscardHandler),
	})
	set := model.EmptyAssignmentSet()
	set.Tasks["box"] = model.Task{ID: "box", ServiceName: "box"}
	l.Follow(new(changes.Log).Next(set, gossip.View{}))
	connect := func() (a *pb.FlowsAnswer) {
		node.Do(func() (err error) {
			_, _ = net.Dial("tcp", "10.0.1.2:80") // the port is closed
			a, err = l.Answer(t.Context(), nil)
			return err
		})
		return a
	}

	release := box.OwnTable(byte(nft.INet), "swarmnet_flows")
	l.Count(t.Context(), overlay.Sandbox{Name: "box"}, false)
	if gaps := fmt.Sprint(connect().Report.Gaps); !strings.Contains(gaps, "not counted: box") {
		t.Errorf("gaps while the kernel refuses the table: %s", gaps)
	}
	release()
	for i, step := range []func(){
		func() { l.Count(t.Context(), overlay.Sandbox{Name: "box"}, false) },
		func() { l.tidy(time.Now().Add(2 * flows.IdleAfter)) },
		func() { l.tidy(time.Now()) },
		func() { l = New(l.cfg) },
	} {
		node.Do(func() error { step(); return nil })
		if r := connect().Report; len(r.Gaps) > 0 || len(r.Flows) != 1 || r.Flows[0].Connections != uint64(i+1) {
			t.Fatalf("after connection %d: %v", i+1, r)
		}
	}
}
