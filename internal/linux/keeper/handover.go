package keeper

import (
	"io"
	"net"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// controlName is the socket at which a daemon asks for the others. It is handed over with them.
const controlName = "control"

// These bytes begin the messages on the control socket. Later versions must understand them.
const (
	running   = 'r' // from a daemon: the sockets are in use
	offered   = 'o' // from a keeper, with the descriptors; their names follow, with spaces between them
	dismissed = 'd' // to a keeper: another one has the descriptors
)

// patience bounds each wait for a keeper. It only passes if that is stopped.
const patience = 10 * time.Second

// handover has the descriptors of the last daemon's keeper. Unless it is dismissed, that keeper goes on.
type handover struct {
	conn *net.UnixConn // nil if there is no keeper
	fds  map[string]int
}

// takeOver asks the keeper for its sockets. Without one, it removes the keeper's files. It returns an InUseError if a
// daemon has them, or if any program answers on a wanted path.
func takeOver(cfg Config, wanted []string) (*handover, error) {
	h := &handover{fds: map[string]int{}}
	if conn, err := dial(cfg.link(controlName)); err == nil {
		h.conn = conn
		if answer := h.receive(); answer != offered {
			h.close()
			if answer == running {
				return nil, InUseError(cfg.Paths[cfg.Main])
			}
		}
	}
	for _, name := range wanted { // a keeper has removed its own before it answers
		if conn, err := dial(cfg.Paths[name]); err == nil {
			conn.Close()
			h.close()
			return nil, InUseError(cfg.Paths[name])
		}
	}
	if h.conn == nil {
		cfg.unpublish(cfg.Dir)
		return h, os.RemoveAll(cfg.Dir)
	}
	return h, nil
}

// receive reads one message, and returns its first byte, or 0.
func (h *handover) receive() byte {
	const mostSockets = 16
	text, rights := make([]byte, 1024), make([]byte, unix.CmsgSpace(4*mostSockets))
	_ = h.conn.SetDeadline(time.Now().Add(patience))
	n, m, _, _, err := h.conn.ReadMsgUnix(text, rights)
	if err != nil || n == 0 {
		return 0
	}
	names := strings.Fields(string(text[1:n]))
	messages, _ := unix.ParseSocketControlMessage(rights[:m]) // a socket that is missing is made anew
	for _, message := range messages {
		fds, _ := unix.ParseUnixRights(&message)
		for i, fd := range fds {
			if i < len(names) {
				h.fds[names[i]] = fd
			} else {
				unix.Close(fd)
			}
		}
	}
	return text[0]
}

// dismiss ends the keeper, and waits for that.
func (h *handover) dismiss() {
	if h.conn != nil {
		_ = h.conn.SetDeadline(time.Now().Add(patience))
		_, _ = h.conn.Write([]byte{dismissed}) // it may have ended
		_, _ = io.Copy(io.Discard, h.conn)
	}
}

func (h *handover) drop(name string) {
	if fd, ok := h.fds[name]; ok {
		unix.Close(fd)
		delete(h.fds, name)
	}
}

func (h *handover) close() {
	closeAll(h.fds)
	if h.conn != nil {
		h.conn.Close()
		h.conn = nil
	}
}

// offer sends the descriptors to a daemon, and reports whether that has dismissed the keeper.
func offer(conn *net.UnixConn, byName map[string]int) bool {
	text, fds := []byte{offered}, []int{}
	for name, fd := range byName {
		text, fds = append(text, name+" "...), append(fds, fd)
	}
	if _, _, err := conn.WriteMsgUnix(text, unix.UnixRights(fds...), nil); err != nil {
		return false
	}
	n, _ := conn.Read(text[:1])
	return n == 1 && text[0] == dismissed
}
