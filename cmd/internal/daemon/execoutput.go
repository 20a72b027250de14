package daemon

import (
	"io"
	"slices"
	"sync"
	"time"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// maxOutputChunk is the most output in one message.
	maxOutputChunk = 32 << 10
	// maxReadAhead limits the output that is read ahead. It is more than the pipes from a command to the daemon hold.
	maxReadAhead = 4 << 20
	// exitCheckInterval is the interval at which readOutput checks for the command's end while the client is slow.
	exitCheckInterval = 100 * time.Millisecond
	// outputDrainTimeout limits the wait for output after a command's end, because its children may keep the files open.
	outputDrainTimeout = 500 * time.Millisecond
)

// sendOutput starts to copy the command's output to the client. The returned group is done when all outputs are closed
// and sent.
func (s *stdio) sendOutput(stream execStream) *sync.WaitGroup {
	var wg sync.WaitGroup
	var mu sync.Mutex // two outputs share the stream
	for i, r := range s.output {
		parts := make(chan []byte)
		go readOutput(r, parts, s.hasExited)
		wg.Go(func() {
			for part := range parts {
				for data := range slices.Chunk(part, maxOutputChunk) {
					m := &pb.ExecResponse{Message: &pb.ExecResponse_Stdout{Stdout: data}}
					if i == 1 { // the second output is standard error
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

// readOutput sends all of r to parts, and then closes parts. It waits for the receiver, so a slow client slows the
// command down. Once hasExited returns true, it reads ahead, so that no client delays the end, restart or removal of a
// workload. hasExited may be nil.
func readOutput(r io.Reader, parts chan<- []byte, hasExited func() bool) {
	defer close(parts)
	var pending []byte
	buf := make([]byte, maxOutputChunk)
	checkAfter := exitCheckInterval
	for {
		n, err := r.Read(buf)
		pending = append(pending, buf[:n]...)
		// Wait until the receiver takes the pending output, or until the command has exited.
		readAhead := false
		for len(pending) > 0 && !readAhead {
			var check <-chan time.Time
			mayReadAhead := hasExited != nil && err == nil && len(pending) < maxReadAhead
			if mayReadAhead {
				check = time.After(checkAfter)
			}
			select {
			case parts <- pending:
				pending = nil
			case <-check:
				if hasExited() {
					readAhead = true
					checkAfter = 0 // from now on, do not wait for the receiver
				}
			}
		}
		if err != nil { // the end of the output; on a terminal, this is EIO
			return
		}
	}
}
