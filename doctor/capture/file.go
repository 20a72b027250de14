package capture

import (
	"cmp"
	"maps"
	"slices"
	"time"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The values of CaptureChunk.End.
const (
	EndDuration = "duration"
	EndCount    = "count"
	EndSize     = "size"
	EndGone     = "gone"
)

// PacketOverhead is about the size of a packet in an answer or in the file, without its data.
const PacketOverhead = 64

// file turns the answers of nodes into the chunks of one file, within the bounds of a request.
type file struct {
	req        *pb.CaptureRequest
	interfaces map[string]uint32 // by the task's id
	held       []heldPacket      // they wait for older packets of other nodes
	heldSize   int

	data                   []byte   // of the next chunk
	gaps                   []string // of the next chunk
	size, packets, dropped uint64
	end                    string
}

type heldPacket struct {
	*pb.CapturedPacket
	arrived time.Time
}

func newFile(req *pb.CaptureRequest) *file {
	f := &file{req: req, interfaces: map[string]uint32{}}
	f.write(sectionBlock())
	return f
}

// write adds a block, unless the file has ended or would become too large.
func (f *file) write(block []byte) bool {
	size := f.size + uint64(len(block))
	if limit := f.req.GetMaxSize(); limit != 0 && size > limit {
		f.end = cmp.Or(f.end, EndSize)
	}
	if f.end == "" {
		f.data, f.size = append(f.data, block...), size
	}
	return f.end == ""
}

func (f *file) add(r report, now time.Time) {
	f.gaps = append(f.gaps, r.gaps...)
	for _, id := range slices.Sorted(maps.Keys(r.answer.GetDropped())) {
		f.dropped += r.answer.GetDropped()[id]
		name, asked := r.node.Tasks[id]
		if _, has := f.interfaces[id]; asked && !has && f.write(interfaceBlock(name, name+" on "+r.node.Name)) {
			f.interfaces[id] = uint32(len(f.interfaces))
		}
	}
	for _, p := range r.answer.GetPackets() {
		if _, has := f.interfaces[p.GetTask()]; has {
			f.held = append(f.held, heldPacket{p, now})
			f.heldSize += len(p.GetData()) + PacketOverhead
		}
	}
}

// release writes the packets that have arrived until a time, and all that are older than one of them. The arrival
// decides, so that a node with a wrong clock delays nothing.
func (f *file) release(until time.Time) {
	slices.SortStableFunc(f.held, func(a, b heldPacket) int { return cmp.Compare(a.GetAt(), b.GetAt()) })
	n := len(f.held)
	for n > 0 && f.held[n-1].arrived.After(until) {
		n--
	}
	for _, p := range f.held[:n] {
		f.heldSize -= len(p.GetData()) + PacketOverhead
		if f.write(packetBlock(f.interfaces[p.GetTask()], p.CapturedPacket)) {
			f.packets++
			if f.packets == f.req.GetCount() {
				f.end = EndCount
			}
		}
	}
	f.held = slices.Delete(f.held, 0, n)
}

// chunk returns all that was written since the last chunk.
func (f *file) chunk() *pb.CaptureChunk {
	c := &pb.CaptureChunk{
		Data: f.data, Gaps: f.gaps, Packets: f.packets, Dropped: f.dropped, Sandboxes: uint32(len(f.interfaces)),
		End: f.end,
	}
	f.data, f.gaps = nil, nil
	return c
}
