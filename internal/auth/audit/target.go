package audit

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
)

// writeFunc writes lines. It returns the size of the complete lines that it has written.
type writeFunc func(lines []byte) (int, error)

// syslogSocket is served by journald, rsyslog and their like.
const syslogSocket = "/dev/log"

func openTarget(target string) (writeFunc, error) {
	var write writeFunc
	switch {
	case target == "syslog":
		write = func(lines []byte) (int, error) { return sendToSyslog(syslogSocket, lines) }
	case filepath.IsAbs(target):
		write = func(lines []byte) (int, error) { return appendToFile(target, lines) }
	default:
		return nil, errors.New("expected syslog or an absolute path")
	}
	// A full disk must not keep the node down.
	if _, err := write(nil); err != nil && !atomicfile.DiskFull(err) {
		return nil, err
	}
	return write, nil
}

// appendToFile opens the file for each write, so that logrotate needs to send no signal.
func appendToFile(path string, lines []byte) (int, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND|os.O_CREATE|syscall.O_NOFOLLOW|syscall.O_NOCTTY, 0o600)
	if errors.Is(err, syscall.ELOOP) {
		return 0, errors.New("it is a symbolic link: name the file itself")
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	if !info.Mode().IsRegular() {
		return 0, errors.New("it is not a regular file")
	}
	size, last := info.Size(), []byte{0}
	if _, err := f.ReadAt(last, size-1); err == nil && last[0] != '\n' { // a power cut has left half a line
		if _, err := f.WriteString("\n"); err != nil {
			return 0, err
		}
		size++
	}
	n, err := f.Write(lines)
	if whole := bytes.LastIndexByte(lines[:n], '\n') + 1; whole < n {
		n = whole
		_ = f.Truncate(size + int64(n)) // an append-only file keeps the half line
	}
	syncErr := f.Sync() // even after an error, because the first n bytes count as written
	return n, cmp.Or(err, syncErr)
}

const (
	syslogPriority = 10<<3 | 6 // authpriv.info
	syslogTimeout  = 2 * time.Second
	maxSyslogLine  = 128 << 10 // bytes; the kernel refuses a datagram above the size of the socket's buffer
)

// sendToSyslog sends a message for each line. Package log/syslog has no timeout, so a stuck syslog would block it.
func sendToSyslog(socket string, lines []byte) (n int, err error) {
	conn, err := net.Dial("unixgram", socket)
	if errors.Is(err, syscall.EPROTOTYPE) {
		conn, err = net.DialTimeout("unix", socket, syslogTimeout)
	}
	if err != nil {
		return 0, fmt.Errorf("no syslog daemon answers: %w", err)
	}
	defer conn.Close()
	for line := range bytes.Lines(lines) {
		now := time.Now()
		if err := conn.SetWriteDeadline(now.Add(syslogTimeout)); err != nil {
			return n, err
		}
		_, err := fmt.Fprintf(conn, "<%d>%s swarmnet-audit[%d]: %s\n",
			syslogPriority, now.Format(time.Stamp), os.Getpid(), line[:min(len(line)-1, maxSyslogLine)])
		if err != nil {
			return n, err
		}
		n += len(line)
	}
	return n, nil
}
