package ops

import (
	"context"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// handover answers with an address that n2 has taken. In the first overlap answers, n1 still has it, too.
type handover struct {
	grpc.ClientConnInterface
	overlap int
}

func (h *handover) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reports := []model.FloatingReport{{Node: "n1", Interface: "eth0"}, {Node: "n2", Interface: "eth0"}}
	h.overlap--
	if h.overlap < 0 {
		reports = reports[1:]
	}
	proto.Merge(reply.(proto.Message), wire.FloatingAddressToProto(model.FloatingAddress{Reports: reports}))
	return nil
}

// A move ends when the former holder has released the address. It also succeeds if that node never reports again.
func TestAwaitHolderWaitsForTheRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for overlap, want := range map[int]bool{3: true, 1 << 20: false} {
			h := &handover{overlap: overlap}
			c := Client{Dial: func(context.Context) (grpc.ClientConnInterface, error) { return h, nil }}
			r, err := c.AwaitHolder(t.Context(), "a", func(r model.FloatingReport) bool { return r.Node == "n2" })
			if released := h.overlap < 0; err != nil || r.Node != "n2" || released != want {
				t.Errorf("overlap of %d answers: holder %q, released %t, error %v", overlap, r.Node, released, err)
			}
		}
	})
}
