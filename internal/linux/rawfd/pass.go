package rawfd

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

// Rights returns the control message that passes files over a unix socket.
func Rights(files []*os.File) []byte {
	if len(files) == 0 {
		return nil
	}
	return unix.UnixRights(ordered.Map(files, func(f *os.File) int { return int(f.Fd()) })...)
}

// Receive reads a JSON packet of at most most bytes into v, and returns the files that came with it.
func Receive(c *net.UnixConn, v any, most int) (files []*os.File, err error) {
	buf, oob := make([]byte, most), make([]byte, unix.CmsgSpace(8*4))
	n, oobn, _, _, err := c.ReadMsgUnix(buf, oob)
	// The kernel first looks at the queue, and then for the end. So it reports the end too early if the peer sends its
	// last packet and closes in between.
	if errors.Is(err, io.EOF) {
		n, oobn, _, _, err = c.ReadMsgUnix(buf, oob)
	}
	if err != nil || n == 0 { // with SOCK_SEQPACKET, that is the only sign of the end
		return nil, cmp.Or(err, net.ErrClosed)
	}
	messages, err := unix.ParseSocketControlMessage(oob[:oobn])
	if err == nil {
		err = json.Unmarshal(buf[:n], v)
	}
	for _, m := range messages {
		fds, _ := unix.ParseUnixRights(&m) // another kind of control message has none
		for _, fd := range fds {
			if err != nil {
				unix.Close(fd)
			} else {
				files = append(files, os.NewFile(uintptr(fd), "passed"))
			}
		}
	}
	return files, err
}
