package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// mountEtc mounts the task's files over those of /etc, in the calling process's own mount namespace. dir has the files.
func mountEtc(dir string) error {
	for _, name := range etcFiles {
		if _, err := os.Lstat(filepath.Join("/etc", name)); errors.Is(err, fs.ErrNotExist) {
			if err := rebuildEtc(filepath.Join(dir, "etc")); err != nil {
				return err
			}
			break
		}
	}
	for _, name := range etcFiles {
		if err := bind(filepath.Join(dir, name), filepath.Join("/etc", name)); err != nil {
			return err
		}
	}
	host, err := os.ReadFile("/etc/" + nsswitchFile)
	if err != nil {
		return nil // without the file, glibc uses the resolver and the hosts file
	}
	if err := os.WriteFile(filepath.Join(dir, nsswitchFile), []byte(nsswitch(string(host))), 0o644); err != nil {
		return err
	}
	return bind(filepath.Join(dir, nsswitchFile), "/etc/"+nsswitchFile)
}

// keepEtc mounts the task's files again when the host replaces its own, as a DHCP client does with resolv.conf. The
// kernel removes the mounts on a replaced file in all namespaces. It uses dnotify, because a user may have only 128
// inotify instances.
func keepEtc() error {
	uncovered := func(name string) bool {
		ours, _ := os.Stat(name)
		seen, _ := os.Lstat("/etc/" + name)
		return !os.SameFile(ours, seen)
	}
	names := slices.DeleteFunc(append(etcFiles[:], nsswitchFile), uncovered) // a mount of the user takes precedence
	events := make(chan os.Signal, 1)
	signal.Notify(events, unix.SIGIO)
	go func() {
		for range events {
			for _, name := range names {
				if uncovered(name) {
					_ = bind(name, "/etc/"+name) // if the file is missing, its creation is the next event
				}
			}
		}
	}()
	const dnCreate, dnMultishot = 0x4, -1 << 31
	etc, err := unix.Open("/etc", unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err == nil {
		_, err = unix.FcntlInt(uintptr(etc), unix.F_NOTIFY, dnCreate|dnMultishot)
	}
	return err
}

// rebuildEtc mounts a small file system over /etc with the same entries. In it, the files exist that the host lacks
// or has as dangling links. The host's /etc is not changed.
func rebuildEtc(at string) error {
	entries, err := os.ReadDir("/etc")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(at, 0o755); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", at, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=755,size=1m"); err != nil {
		return fmt.Errorf("mount a tmpfs on %s: %w", at, err)
	}
	for _, e := range entries {
		if err := mirror(filepath.Join("/etc", e.Name()), filepath.Join(at, e.Name()), e.Type()); err != nil {
			return err
		}
	}
	for _, name := range etcFiles {
		path := filepath.Join(at, name)
		if _, err := os.Lstat(path); err == nil {
			if link, _ := os.Readlink(path); link == "" {
				continue
			}
			if err := os.Remove(path); err != nil {
				return err
			}
		}
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			return err
		}
	}
	if err := unix.Mount(at, "/etc", "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("mount over /etc: %w", err)
	}
	return nil
}

// mirror recreates from as to. It copies links and bind-mounts directories and files.
func mirror(from, to string, typ fs.FileMode) error {
	switch {
	case typ&fs.ModeSymlink != 0:
		link, err := os.Readlink(from)
		if err != nil {
			return err
		}
		return os.Symlink(link, to)
	case typ.IsDir():
		if err := os.Mkdir(to, 0o755); err != nil {
			return err
		}
		return unix.Mount(from, to, "", unix.MS_BIND|unix.MS_REC, "")
	}
	if err := os.WriteFile(to, nil, 0o644); err != nil {
		return err
	}
	return bind(from, to)
}
