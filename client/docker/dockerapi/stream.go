package dockerapi

import (
	"bufio"
	"encoding/binary"
	"io"
	"net/http"
)

// These are the types of output with frames, and of the output of a terminal.
const (
	framedStream = "application/vnd.docker.multiplexed-stream"
	rawStream    = "application/vnd.docker.raw-stream"
)

// These are the kinds of frames. A client ends with the text of a frameError as its error.
const (
	frameStdout byte = iota + 1
	frameStderr
	frameError
)

// stream sends the status 200 at once, and returns a writer that holds nothing back.
func (c *call) stream(contentType string) io.Writer {
	c.Header().Set("Content-Type", contentType)
	_ = c.reply(http.StatusOK, nil)
	w := flushing{c.ResponseWriter}
	_, _ = w.Write(nil)
	return w
}

// logStream is stream, but gathers the lines of a log that is not followed. flush sends the last ones.
func (c *call) logStream(contentType string, follow bool) (_ io.Writer, flush func()) {
	w := c.stream(contentType)
	if follow {
		return w, func() {}
	}
	gathered := bufio.NewWriterSize(w, 64<<10)
	return gathered, func() { _ = gathered.Flush() } // it only fails if the client has gone
}

type flushing struct{ w http.ResponseWriter }

func (f flushing) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, http.NewResponseController(f.w).Flush()
}

// frame returns data with the header of its kind and its length.
func frame(kind byte, data []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{kind, 0, 0, 0}, uint32(len(data))), data...)
}
