package containerd

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/internal/util/drain"
)

// These pauses end the output of a command that has ended, if its files stay open.
const (
	execIdle = time.Second      // its children may keep them
	mainIdle = 10 * time.Second // it leaves no children, so containerd is probably just slow
)

// streams connects the standard files of a command with pipes that containerd opens by their paths. A terminal
// is made raw, because the command has another one in the container.
type streams struct {
	tty          bool
	given        [3]*os.File // nil: unused
	ours, theirs [3]*os.File // the ends of the pipes
	paths        [3]string   // of theirs, until containerd has opened them; empty: unused
	output       sync.WaitGroup
	readers      []*drain.Reader
	idle         time.Duration
}

// openStreams duplicates the files. Without tty, only pipes count. The paths are in dir.
func openStreams(dir string, files [3]*os.File, tty bool, idle time.Duration) (*streams, error) {
	s := &streams{tty: tty, idle: idle}
	for i, f := range files {
		if st, err := f.Stat(); err != nil || tty && i == 2 || !tty && st.Mode()&fs.ModeNamedPipe == 0 {
			continue
		}
		if err := rawfd.Use(f, func(fd int) error { return s.open(dir, i, fd) }); err != nil {
			s.close()
			return nil, fmt.Errorf("standard files: %w", err)
		}
	}
	return s, nil
}

func (s *streams) open(dir string, i, fd int) error {
	if s.tty {
		if _, err := term.MakeRaw(fd); err != nil {
			return err
		}
	}
	if err := unix.SetNonblock(fd, true); err != nil { // so that Close ends reads and writes
		return err
	}
	fd, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	s.given[i] = os.NewFile(uintptr(fd), "standard file")
	s.ours[i], s.theirs[i], err = os.Pipe()
	if i == 0 {
		s.ours[i], s.theirs[i] = s.theirs[i], s.ours[i]
	}
	if err != nil {
		return err
	}
	return rawfd.Use(s.theirs[i], func(fd int) (err error) {
		s.paths[i], err = linkTo(dir, fd)
		return err
	})
}

func (s *streams) removePaths() {
	for _, path := range s.paths {
		_ = unix.Unlink(path) // it may be empty or gone
	}
}

// copy starts copying after containerd has opened the paths.
func (s *streams) copy() {
	s.removePaths()
	if s.given[0] != nil {
		go func() {
			_, _ = io.Copy(s.ours[0], s.given[0]) // every error is the end of the input
			s.ours[0].Close()
		}()
	}
	for i := 1; i < 3; i++ {
		if s.given[i] != nil {
			s.theirs[i].Close()
			r := &drain.Reader{File: s.ours[i], Via: rawfd.NewDirect(s.ours[i])}
			s.readers = append(s.readers, r)
			s.output.Go(func() { pass(rawfd.NewDirect(s.given[i]), r) })
		}
	}
}

func pass(to io.Writer, from io.Reader) {
	for buf := make([]byte, 16<<10); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		_, _ = to.Write(buf[:n]) // if the reader has gone, the output is dropped, or the command would block
	}
}

// size returns the size of the terminal, or nil.
func (s *streams) size() (box *specs.Box) {
	_ = rawfd.Use(s.given[0], func(fd int) error {
		width, height, err := term.GetSize(fd)
		if err == nil && height > 0 {
			box = &specs.Box{Height: uint(height), Width: uint(width)}
		}
		return err
	})
	return box
}

// close passes on the rest of the output, however slowly it is read, and closes all files.
func (s *streams) close() {
	s.removePaths()
	for _, r := range s.readers {
		r.End(s.idle)
	}
	s.output.Wait()
	for _, f := range slices.Concat(s.given[:], s.ours[:], s.theirs[:]) {
		f.Close()
	}
}
