package daemon

import (
	"io"
	"slices"
	"sync"
	"time"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// outputChunk is the most output in one message.
	outputChunk = 32 << 10
	// restMost limits the output that is read ahead. It is more than the pipes from a command to the daemon hold.
	restMost = 4 << 20
	// exitedEvery is the interval at which a command that waits for its client is checked for its end.
	exitedEvery = 100 * time.Millisecond
	// drainTime ends the output of a command that has ended, because its children may keep the files open.
	drainTime = 500 * time.Millisecond
)

// send copies the command's output to the client until it has all closed.
func (s *stdio) send(stream execServer) *sync.WaitGroup {
	var wg sync.WaitGroup
	var mu sync.Mutex // two outputs share the stream
	for i, r := range s.output {
		parts := make(chan []byte)
		go readOutput(r, parts, s.exited)
		wg.Go(func() {
			for part := range parts {
				for data := range slices.Chunk(part, outputChunk) {
					m := &pb.ExecResponse{Message: &pb.ExecResponse_Stdout{Stdout: data}}
					if i == 1 {
						m.Message = &pb.ExecResponse_Stderr{Stderr: data}
					}
					mu.Lock()
					if stream.Send(m) != nil {
						r.File.Close() // the writer must not wait for a client that has gone
					}
					mu.Unlock()
				}
			}
		})
	}
	return &wg
}

// readOutput sends all of r to parts, and closes it. It waits for the receiver, and so does the command. Once exited
// returns true, it reads ahead, so that no client delays the end, restart or removal of a workload. exited may be nil.
func readOutput(r io.Reader, parts chan<- []byte, exited func() bool) {
	defer close(parts)
	var held []byte
	for buf, pause := make([]byte, outputChunk), exitedEvery; ; {
		n, err := r.Read(buf)
		held = append(held, buf[:n]...)
		for ahead := false; len(held) > 0 && !ahead; {
			var check <-chan time.Time
			if exited != nil && err == nil && len(held) < restMost {
				check = time.After(pause)
			}
			select {
			case parts <- held:
				held = nil
			case <-check:
				if exited() {
					ahead, pause = true, 0
				}
			}
		}
		if err != nil { // the end of the output; on a terminal, this is EIO
			return
		}
	}
}
