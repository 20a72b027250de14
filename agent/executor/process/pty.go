package process

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
)

// OpenTerminal creates a terminal (pty(7)). The user's input goes to master, and the command's standard files are
// tty.
func OpenTerminal() (master, tty *os.File, err error) {
	if master, err = os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0); err != nil {
		return nil, nil, fmt.Errorf("no terminal can be made: %w", err)
	}
	err = rawfd.Use(master, func(fd int) error {
		if err := unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
			return err
		}
		// Open it by the descriptor, because its name may belong to another mount namespace's /dev/pts.
		peer, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.TIOCGPTPEER, unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC)
		if errno != 0 {
			return errno
		}
		tty = os.NewFile(peer, "tty")
		return nil
	})
	if err != nil {
		master.Close()
		return nil, nil, fmt.Errorf("no terminal can be made: %w", err)
	}
	return master, tty, nil
}

// ResizeTerminal sets the size of a terminal in characters.
func ResizeTerminal(master *os.File, rows, columns uint16) error {
	return rawfd.Use(master, func(fd int) error {
		return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: rows, Col: columns})
	})
}
