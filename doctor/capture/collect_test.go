package capture

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// fakeNode has one task, and a packet for each question.
type fakeNode struct {
	delay        time.Duration
	flood        bool
	asked, ended atomic.Uint64
}

type fakeNodes map[model.NodeID]*fakeNode

func (f fakeNodes) Nodes() (map[model.NodeID]Node, <-chan struct{}) {
	nodes := map[model.NodeID]Node{}
	for id := range f {
		nodes[id] = Node{string(id), map[string]string{string(id): "web"}}
	}
	return nodes, nil
}

func (f fakeNodes) Ask(ctx context.Context, id model.NodeID, q *pb.CaptureQuestion) (*pb.CaptureAnswer, error) {
	n, p := f[id], &pb.CapturedPacket{Task: string(id), At: time.Now().UnixNano(), Data: []byte("odd")}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(n.delay):
	}
	if len(q.GetTasks()) == 0 {
		n.ended.Add(1)
	}
	if n.flood {
		p.Data = make([]byte, MaxPacket)
	}
	return &pb.CaptureAnswer{
		Sequence: n.asked.Add(1) - 1, Packets: []*pb.CapturedPacket{p}, Dropped: map[string]uint64{string(id): 2},
		More: n.flood && len(q.GetTasks()) > 0,
	}, nil
}

// collect returns the last chunk with the data and the gaps of all, and the times of the packets.
func collect(t *testing.T, req *pb.CaptureRequest, nodes fakeNodes) (all *pb.CaptureChunk, times []uint64) {
	err := Run(t.Context(), req, nodes, func(c *pb.CaptureChunk) error {
		if len(c.Data) >= 4<<20 {
			t.Errorf("gRPC refuses a chunk of %d octets", len(c.Data))
		}
		c.Data, c.Gaps = append(all.GetData(), c.Data...), append(all.GetGaps(), c.Gaps...)
		all = c
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for b := all.Data; len(b) > 0; b = b[le.Uint32(b[4:]):] {
		if le.Uint32(b) == blockPacket {
			times = append(times, uint64(le.Uint32(b[12:]))<<32|uint64(le.Uint32(b[16:])))
		}
	}
	return all, times
}

func TestAllPacketsArriveInOrderBesideASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fakeNodes{"near": {}, "far": {delay: 170 * time.Millisecond}, "silent": {delay: time.Hour}}
		c, times := collect(t, &pb.CaptureRequest{Duration: durationpb.New(time.Minute)}, nodes)
		sent := nodes["near"].asked.Load() + nodes["far"].asked.Load()
		if len(times) != int(sent) || !slices.IsSorted(times) || c.Dropped != 2*sent || c.End != EndDuration {
			t.Errorf("%d of %d, sorted %v, %d lost, %q", len(times), sent, slices.IsSorted(times), c.Dropped, c.End)
		}
		if !slices.Equal(c.Gaps, []string{"node silent is not captured: no answer within 5s"}) {
			t.Errorf("gaps: %q", c.Gaps)
		}
	})
}

func TestCountAndSizeAreNotExceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := func() fakeNodes { return fakeNodes{"a": {delay: time.Microsecond, flood: true}, "b": {}} }
		if c, times := collect(t, &pb.CaptureRequest{Count: 7}, nodes()); len(times) != 7 || c.End != EndCount {
			t.Errorf("%d packets, %q", len(times), c.End)
		}
		const size = 10 << 20
		c, _ := collect(t, &pb.CaptureRequest{MaxSize: size}, nodes())
		if left := size - len(c.Data); left < 0 || left > MaxPacket+PacketOverhead || c.End != EndSize {
			t.Errorf("%d octets, %q", len(c.Data), c.End)
		}
	})
}

func TestAFloodUsesTheSessionHalfOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNode{delay: time.Second / 2, flood: true}
		collect(t, &pb.CaptureRequest{Duration: durationpb.New(20 * time.Second)}, fakeNodes{"a": n})
		if asked := n.asked.Load(); asked < 20 || asked > 22 {
			t.Errorf("%d questions", asked)
		}
	})
}

func TestAStalledReaderStopsTheQuestions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, dead := &fakeNode{delay: time.Millisecond, flood: true}, errors.New("the reader has died")
		err := Run(t.Context(), &pb.CaptureRequest{}, fakeNodes{"a": n}, func(*pb.CaptureChunk) error {
			before := n.asked.Load()
			time.Sleep(time.Minute)
			if n.asked.Load() > before+1 {
				t.Errorf("%d further questions", n.asked.Load()-before)
			}
			return dead
		})
		if err != dead || n.ended.Load() != 1 {
			t.Errorf("%v; the node was told %d times to end", err, n.ended.Load())
		}
	})
}

func FuzzParseFilter(f *testing.F) {
	for _, s := range []string{"10.0.0.1", "10.0.0.9/8", "fe80::1%eth0", "::ffff:1.2.3.4", "web\n", ""} {
		f.Add(s, uint32(80))
	}
	f.Fuzz(func(t *testing.T, address string, n uint32) {
		got, err := ParseFilter(&pb.CaptureFilter{Addresses: []string{address}, Ports: []uint32{n}, SnapLength: n})
		if err != nil && strings.Contains(err.Error(), "\n") ||
			err == nil && (!got.Subnets[0].IsValid() || got.Subnets[0] != got.Subnets[0].Masked() || n > 65535) {
			t.Errorf("%+v, %v", got, err)
		}
	})
}
