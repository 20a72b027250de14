package kernel

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
)

// Loss sends a hundred packets to a peer, and returns how many got no answer. It repeats one more packet until that is
// answered, so slow answers do not count as lost.
func (p Prober) Loss(ctx context.Context, to pathmtu.Peer) (percent int, err error) {
	w, err := p.open(to)
	if err != nil {
		return 0, err
	}
	defer w.close()
	defer context.AfterFunc(ctx, w.close)()
	const count = 100
	// The socket gets the answers to all probes of this node.
	err = rawfd.Use(w.in, func(fd int) error { rawfd.SetBuffer(fd, 4<<20); return nil })
	got := make([]bool, count+1)
	send := func(i int) { // a packet that the host refuses is lost, too
		_, _ = w.out.Write(pathmtu.Echo(w.VNI, w.Self, w.to, pathmtu.Least, w.id, w.seq+uint16(i)))
	}
	// No bursts: a kernel has little room for echo replies that wait for its WireGuard, and drops the rest.
	w.Pause = 10 * time.Millisecond
	for i := 0; i < count && err == nil; i++ {
		send(i)
		err = w.listen(w.seq, got[:i+1])
	}
	w.Pause = pause / 4
	for try := 0; try < 4*w.triesFor(w.to) && !got[count] && err == nil; try++ {
		send(count)
		err = w.listen(w.seq, got)
	}
	if !got[count] {
		return 0, cmp.Or(err, pathmtu.ErrSilent)
	}
	return len(slices.DeleteFunc(got, func(answered bool) bool { return answered })), nil
}
