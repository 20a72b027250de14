package hostport

import (
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Counts are the numbers of sockets with a port in a network namespace. They are much cheaper to read than the sockets.
// A TCP socket counts from its listen or connect, and a UDP socket from its bind.
type Counts struct {
	TCP, TCP6, UDP, UDP6 int
	TimeWait             int // closed TCP connections of both families
}

// Counter reads the Counts of a namespace. It keeps its files open, because opening them costs more than reading. They
// keep the namespace alive until Close.
type Counter struct{ fds []int }

// OpenCounter returns the Counter for the network namespace of a process. If the process has ended, its counts are zero.
func OpenCounter(pid int) Counter {
	var c Counter
	for _, name := range []string{"sockstat", "sockstat6"} {
		fd, err := unix.Open("/proc/"+strconv.Itoa(pid)+"/net/"+name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err == nil { // the host may have no IPv6
			c.fds = append(c.fds, fd)
		}
	}
	return c
}

// Read returns the current counts.
func (c Counter) Read() (counts Counts) {
	var buf [512]byte
	for _, fd := range c.fds {
		if n, err := unix.Pread(fd, buf[:], 0); err == nil {
			counts.parse(string(buf[:n]))
		}
	}
	return counts
}

// Close closes the files.
func (c Counter) Close() {
	for _, fd := range c.fds {
		unix.Close(fd)
	}
}

// parse reads lines such as "TCP: inuse 2 orphan 0 tw 3 alloc 2 mem 102". Its other numbers are of the whole machine.
func (c *Counts) parse(sockstat string) {
	for line := range strings.Lines(sockstat) {
		protocol, numbers, _ := strings.Cut(line, ":")
		switch protocol {
		case "TCP":
			c.TCP = numberAfter(numbers, " inuse ")
			c.TimeWait = numberAfter(numbers, " tw ")
		case "TCP6":
			c.TCP6 = numberAfter(numbers, " inuse ")
		case "UDP":
			c.UDP = numberAfter(numbers, " inuse ")
		case "UDP6":
			c.UDP6 = numberAfter(numbers, " inuse ")
		}
	}
}

// numberAfter returns the number that follows a label, or 0.
func numberAfter(text, label string) int {
	_, rest, _ := strings.Cut(text, label)
	digits, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
	n, _ := strconv.Atoi(digits)
	return n
}
