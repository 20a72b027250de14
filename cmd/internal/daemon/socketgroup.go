package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/user"
	"strconv"
)

// noGroup is the group id for a socket that only its owner may use.
const noGroup = -1

// These are the modes of the run directory: for its owner alone, and for a group that must reach the socket in it.
const (
	privateDir fs.FileMode = 0o700
	sharedDir  fs.FileMode = 0o710
)

// socketGroup returns the id of the group that may use the local socket, or noGroup.
func (c Config) socketGroup() (int, error) {
	id := c.SocketGroup
	if id == "" {
		return noGroup, nil
	}
	if g, err := user.LookupGroup(id); err == nil { // otherwise try it as a number
		id = g.Gid
	}
	n, err := strconv.ParseUint(id, 10, 32)
	if err != nil || n == math.MaxUint32 { // chown takes that number for -1
		return 0, fmt.Errorf("--socket-group %q: /etc/group has no such group: "+
			"make it with groupadd, or give its number", c.SocketGroup)
	}
	return int(n), nil
}

// shareSocket lets a group use the local socket. With noGroup, it closes the run directory again. A run directory with
// another mode than the daemon's was prepared by the user, and stays as it is.
func (c Config) shareSocket(gid int) error {
	dir, err := os.Stat(c.RunDir)
	if err != nil {
		return err
	}
	mode := dir.Mode().Perm()
	if gid == noGroup {
		if mode == sharedDir {
			return os.Chmod(c.RunDir, privateDir)
		}
		return nil
	}
	if mode == privateDir || mode == sharedDir {
		if err := giveToGroup(c.RunDir, gid, sharedDir); err != nil {
			return err
		}
	}
	return giveToGroup(c.SocketPath, gid, 0o660)
}

func giveToGroup(path string, gid int, mode fs.FileMode) error {
	if err := os.Chown(path, -1, gid); err != nil { // -1 keeps the owner
		return fmt.Errorf("--socket-group: cannot give %s to group %d: %w", path, gid, errors.Unwrap(err))
	}
	return os.Chmod(path, mode)
}
