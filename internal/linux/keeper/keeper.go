// Package keeper keeps a daemon's unix sockets open between two daemons. A bind mount refers to the inode of a socket,
// and no new socket can get that inode. So a process that outlives the daemon, the keeper, holds the descriptors, and
// gives them to the next daemon.
//
// Each socket has a hard link in the keeper's directory. Its public name exists only while a daemon runs, because
// clients and older daemons dial that name to see whether one does.
//
// Beside a running daemon, the keeper is a shell that waits for the end of its input. That takes a fraction of the
// memory of this program. Then it becomes this program: see Main.
package keeper

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// InUseError is the path of a socket that a daemon or another program serves.
type InUseError string

func (e InUseError) Error() string { return "a daemon already answers on " + string(e) }

// Sockets are the open sockets of a running daemon.
type Sockets struct {
	cfg       Config
	fds       map[string]int // by name, with controlName
	listeners map[string]net.Listener
	stop      context.CancelFunc
	wg        sync.WaitGroup
}

// Open listens on the paths of the wanted names, with the inodes of the last daemon if its keeper runs. Only the owner
// may use them.
func Open(cfg Config, wanted ...string) (_ *Sockets, err error) {
	old, err := takeOver(cfg, wanted)
	if err != nil {
		return nil, err
	}
	defer old.close()
	cfg.Paths = maps.Clone(cfg.Paths)
	maps.DeleteFunc(cfg.Paths, func(name, _ string) bool { return !slices.Contains(wanted, name) })
	ctx, stop := context.WithCancel(context.Background())
	s := &Sockets{cfg: cfg, fds: map[string]int{}, listeners: map[string]net.Listener{}, stop: stop}
	defer func() {
		if err != nil {
			s.Close()
		}
	}()
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	for _, name := range cfg.names() {
		if err := s.listen(name, old); err != nil {
			return nil, fmt.Errorf("cannot listen on %s: %w", cfg.path(name), err)
		}
	}
	first, failure := start(cfg, s.fds)
	old.dismiss()
	s.wg.Go(func() { s.supervise(ctx, first, failure) })
	s.wg.Go(func() { refuse(s.listeners[controlName], []byte{running}) })
	for name := range old.fds { // these are not wanted any more
		_ = os.Remove(cfg.link(name))
	}
	// The old keeper, while it ran, would have closed the connections of clients that see the public name.
	for name := range cfg.Paths {
		if err := s.publish(name); err != nil {
			return nil, fmt.Errorf("cannot listen on %s: %w", cfg.path(name), err)
		}
	}
	return s, nil
}

// listen takes a socket from the old keeper, or makes it. A hard link cannot lead to another file system, so a socket
// there has only its public name, and is always new.
func (s *Sockets) listen(name string, old *handover) (err error) {
	path, link := s.cfg.path(name), s.cfg.link(name)
	fd, kept := old.fds[name]
	if path != link {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return errors.Unwrap(err)
		}
	}
	linkable := sameMount(filepath.Dir(path), s.cfg.Dir)
	if kept && linkable && exists(link) {
		delete(old.fds, name)
	} else {
		old.drop(name)
		_ = os.Remove(link) // if it stays, listenAt fails
		if !linkable {
			s.cfg.Logger.Warn("a socket is on another mount than the run directory: "+
				"a restart of the daemon cuts off the containers that bind it", "socket", path)
			link = path
		}
		if fd, err = listenAt(link); err != nil {
			return err
		}
	}
	s.fds[name] = fd
	l, err := listenerOf(fd)
	if err != nil {
		return err
	}
	s.listeners[name] = l
	if path != s.cfg.link(name) {
		s.listeners[name] = public{l, sync.OnceFunc(func() { _ = os.Remove(path) })}
	}
	_ = os.Chown(link, -1, os.Getegid()) // the mode shuts the group out in any case
	return os.Chmod(link, 0o600)
}

func (s *Sockets) publish(name string) error {
	if !exists(s.cfg.link(name)) {
		return nil // it has only its public name
	}
	return errors.Unwrap(os.Link(s.cfg.link(name), s.cfg.path(name)))
}

// public is a listener that removes its public name when it is closed.
type public struct {
	net.Listener
	unpublish func()
}

func (l public) Close() error {
	l.unpublish()
	return l.Listener.Close()
}

// Listener returns the listener of a wanted name.
func (s *Sockets) Listener(name string) net.Listener { return s.listeners[name] }

// Close closes the listeners, and leaves the sockets to the keeper.
func (s *Sockets) Close() {
	for _, l := range s.listeners {
		l.Close()
	}
	s.stop()
	s.wg.Wait()
	closeAll(s.fds)
}

// Remove ends the keeper of a daemon that has ended, and removes its files.
func Remove(cfg Config) error {
	old, err := takeOver(cfg, nil)
	if err != nil {
		return err
	}
	defer old.close()
	old.dismiss()
	return os.RemoveAll(cfg.Dir)
}
