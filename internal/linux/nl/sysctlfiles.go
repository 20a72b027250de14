package nl

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// SysctlFiles reads the same settings of a namespace again and again, and keeps their files open for that. The files of
// all namespaces have the same paths, so the kernel's time to open one grows with their number. An open one does not
// keep its namespace alive. The zero value is ready for use.
type SysctlFiles struct {
	mu    sync.Mutex
	of    netns.ID
	files map[string]*os.File // by key
}

// Are is like SysctlsAre.
func (s *SysctlFiles) Are(ns *netns.Handle, list [][2]string) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id, err := ns.ID()
	if err != nil {
		return false, err
	}
	if id == s.of && s.match(list) {
		return true, nil
	}
	s.close() // they may be those of a namespace that has ended
	s.of, s.files = id, map[string]*os.File{}
	var there [][2]string
	err = ns.Do(func() error {
		for _, setting := range list {
			path := "/proc/sys/" + setting[0]
			fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0) // os.Open would register it with the poller
			switch {
			case err == nil:
				s.files[setting[0]], there = os.NewFile(uintptr(fd), path), append(there, setting)
			case !errors.Is(err, fs.ErrNotExist):
				return &fs.PathError{Op: "open", Path: path, Err: err}
			}
		}
		return nil
	})
	return err == nil && s.match(there), err
}

// match reports whether all settings have an open file with their value.
func (s *SysctlFiles) match(list [][2]string) bool {
	var buf [128]byte
	for _, setting := range list {
		f := s.files[setting[0]]
		if f == nil {
			return false
		}
		n, err := unix.Pread(int(f.Fd()), buf[:], 0)
		if err != nil || strings.TrimSpace(string(buf[:n])) != setting[1] {
			return false
		}
	}
	return true
}

// Close closes the files. The next call of Are opens them again.
func (s *SysctlFiles) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.close()
}

func (s *SysctlFiles) close() {
	for _, f := range s.files {
		f.Close()
	}
	s.files = nil
}

// sysctlDirs has open directories such as net/ipv4 of the thread's namespace. Only these are slow to find, because the
// files below have a parent of their own in each namespace.
type sysctlDirs map[string]int

func (d sysctlDirs) read(key string) (string, error) {
	parts := strings.SplitN(key, "/", 3)
	if len(parts) < 3 {
		return readSysctl(key)
	}
	dir := "/proc/sys/" + parts[0] + "/" + parts[1]
	if _, ok := d[dir]; !ok {
		fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return "", &fs.PathError{Op: "open", Path: dir, Err: err}
		}
		d[dir] = fd
	}
	return readSysctlAt(d[dir], parts[2], key)
}

func (d sysctlDirs) close() {
	for _, fd := range d {
		unix.Close(fd)
	}
}
