package nl

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	vnetns "github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/util/panics"
)

// Conn is an rtnetlink connection in one network namespace. Only one goroutine may use it at a time.
type Conn struct {
	h    *netlink.Handle
	ns   *netns.Handle
	raw  *raw       // opened when it is needed
	seq  uint32     // of the next message on raw
	plan *plan.Plan // receives the changes; may be nil
	ipv6 bool       // IPv6 is known to be enabled

	record string // see RecordSysctls
}

// Open connects to the namespace at path. An empty path means the caller's own.
func Open(path string) (*Conn, error) {
	ns, err := netns.OpenOrCurrent(path)
	if err != nil {
		return nil, err
	}
	h, err := netlink.NewHandleAt(vnetns.NsHandle(ns.FD()), unix.NETLINK_ROUTE)
	if err != nil {
		ns.Close()
		return nil, fmt.Errorf("cannot open rtnetlink: %w", err)
	}
	// Best effort: kernels before 4.20 return all objects, and the results are filtered here anyway.
	_ = h.SetStrictCheck(true)
	return &Conn{h: h, ns: ns, seq: 1}, nil
}

// Close closes the sockets. The namespace is not removed.
func (c *Conn) Close() error {
	c.h.Close()
	if c.raw == nil {
		return c.ns.Close()
	}
	return errors.Join(c.raw.close(), c.ns.Close())
}

// sendRaw sends messages on the raw socket.
func (c *Conn) sendRaw(msg []byte) (err error) {
	if c.raw == nil {
		if c.raw, err = openRaw(c.ns, unix.NETLINK_ROUTE); err != nil {
			return err
		}
	}
	return c.raw.send(msg)
}

// NS returns the namespace of the connection.
func (c *Conn) NS() *netns.Handle { return c.ns }

// Sysctl sets a value below /proc/sys in the namespace. key is a path with slashes, such as "net/ipv4/ip_forward". If
// this kernel does not have it, the error is os.ErrNotExist. An equal value is not written again.
func (c *Conn) Sysctl(key, value string) error {
	path := "/proc/sys/" + key
	return c.ns.Do(func() error {
		if have, err := readSysctl(key); err == nil && have == value {
			return nil
		}
		return c.setSysctl(path, key, value)
	})
}

// Sysctls sets several values, each a key and a value. Keys that this kernel does not have are skipped.
func (c *Conn) Sysctls(list [][2]string) error {
	return c.ns.Do(func() error {
		dirs := sysctlDirs{}
		defer dirs.close()
		for _, s := range list {
			have, err := dirs.read(s[0])
			if errors.Is(err, fs.ErrNotExist) || err == nil && have == s[1] {
				continue
			}
			err = c.setSysctl("/proc/sys/"+s[0], s[0], s[1])
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // its link may have gone meanwhile
				return err
			}
		}
		return nil
	})
}

// SysctlsAre reports whether all values are set in a namespace. Keys that this kernel does not have are skipped.
func SysctlsAre(ns *netns.Handle, list [][2]string) (ok bool, err error) {
	ok = true
	err = ns.Do(func() error {
		for _, s := range list {
			have, err := readSysctl(s[0])
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			ok = ok && (err != nil || have == s[1])
		}
		return nil
	})
	return ok, err
}

func (c *Conn) setSysctl(path, key, value string) error {
	if _, err := os.Stat(path); err != nil {
		return err
	}
	return c.adding(func() error {
		if err := c.recordSysctl(key, value); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(value), 0); err != nil {
			return fmt.Errorf("sysctl %s=%s: %w", strings.ReplaceAll(key, "/", "."), value, err)
		}
		return nil
	}, "sysctl %s=%s", strings.ReplaceAll(key, "/", "."), value)
}

// CanSetSysctl reports whether a setting exists and may be written.
func (c *Conn) CanSetSysctl(key string) bool {
	return c.ns.Do(func() error { return unix.Access("/proc/sys/"+key, unix.W_OK) }) == nil
}

// GetSysctl reads a value below /proc/sys in the namespace.
func (c *Conn) GetSysctl(key string) (string, error) {
	var out string
	err := c.ns.Do(func() (err error) {
		out, err = readSysctl(key)
		return err
	})
	return out, err
}

// OtherSysctls returns the keys and values of want that are not set. If this kernel does not have a key, the error is
// os.ErrNotExist.
func (c *Conn) OtherSysctls(want [][2]string) (other [][2]string, err error) {
	err = c.ns.Do(func() error {
		for _, s := range want {
			have, err := readSysctl(s[0])
			if err != nil {
				return err
			}
			if have != s[1] {
				other = append(other, s)
			}
		}
		return nil
	})
	return other, err
}

// readSysctl reads a value in the namespace of the thread. It does not use package os, which would register each file
// with epoll. That reports the file as readable at once and wakes a thread, dozens of times in each pass.
func readSysctl(key string) (string, error) {
	return readSysctlAt(unix.AT_FDCWD, "/proc/sys/"+key, key)
}

// readSysctlAt reads the value of key from the file with a name in a directory.
func readSysctlAt(dir int, name, key string) (string, error) {
	path := "/proc/sys/" + key
	fd, err := unix.Openat(dir, name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	var buf [128]byte
	n, err := unix.Read(fd, buf[:])
	if err != nil {
		return "", &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return strings.TrimSpace(string(buf[:n])), nil
}

// HasIPv6 reports whether IPv6 is enabled in the namespace. A positive result is cached.
func (c *Conn) HasIPv6() bool {
	if !c.ipv6 { // because a pass calls this a dozen times, and each check switches the namespace
		v, err := c.GetSysctl("net/ipv6/conf/all/disable_ipv6")
		c.ipv6 = err == nil && v == "0"
	}
	return c.ipv6
}

// dump repeats a dump until it is consistent. Concurrent changes interrupt it (NLM_F_DUMP_INTR).
func dump[T any](what string, f func() ([]T, error)) ([]T, error) {
	for try := 0; ; try++ {
		out, err := panics.Value(nil, "listing "+what, f) // the library decodes others' objects without checking sizes
		if err == nil {
			return out, nil
		}
		if try < 20 && (errors.Is(err, netlink.ErrDumpInterrupted) || errors.Is(err, unix.EINTR)) {
			continue
		}
		return nil, fmt.Errorf("cannot list %s: %w", what, err)
	}
}

// dumpRaw sends a request for a dump, and passes the body of each answer to fn. It fills in the message header. If the
// request names an interface that does not exist, there are no answers.
func (c *Conn) dumpRaw(msg []byte, typ uint16, fn func(body []byte)) error {
	seq := c.seq
	c.seq++
	putHeader(msg, typ, unix.NLM_F_REQUEST|unix.NLM_F_DUMP, seq)
	if err := c.sendRaw(msg); err != nil {
		return err
	}
	interrupted := false
	err := c.raw.receive(func(a answer) (bool, error) {
		if a.seq != seq {
			return false, nil
		}
		interrupted = interrupted || a.flags&unix.NLM_F_DUMP_INTR != 0
		if a.typ != unix.NLMSG_DONE && a.typ != unix.NLMSG_ERROR {
			fn(a.body)
			return false, nil
		}
		if e := a.errno(); e != 0 && e != unix.ENODEV {
			return true, e
		}
		return true, nil
	})
	if err == nil && interrupted {
		err = netlink.ErrDumpInterrupted
	}
	return err
}

// absent reports whether an error means that the object to remove does not exist.
func absent(err error) bool {
	var notFound netlink.LinkNotFoundError
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENODEV) ||
		errors.Is(err, unix.EADDRNOTAVAIL) || errors.As(err, &notFound)
}
