package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// privateMounts hides later mounts from all other mount namespaces, and mounts a /proc for this pid namespace.
func privateMounts() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("cannot make the mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("cannot mount a /proc of its own (%w): inside a container, give it an unmasked /proc", err)
	}
	return nil
}

// mounts gives a node an empty /run, like after a boot, and the lab's resolv.conf and hosts.
func (n *nodeInit) mounts() error {
	resolv, hosts := realPath("/etc/resolv.conf"), realPath("/etc/hosts") // before /run is hidden, because the paths may lead there
	if err := n.mountRun(); err != nil {
		return fmt.Errorf("cannot mount a /run of its own: %w", err)
	}
	for target, source := range map[string]string{resolv: "resolv.conf", hosts: "hosts"} {
		if err := bindFile(filepath.Join(n.Dir, source), target); err != nil {
			return err
		}
	}
	return nil
}

// mountRun mounts a tmpfs on /run. If no user exists who could write to a new tmpfs, it mounts an empty directory of
// the lab instead.
func (n *nodeInit) mountRun() error {
	if !n.Unmapped {
		return unix.Mount("tmpfs", "/run", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0755")
	}
	dir := filepath.Join(nodeDir(n.Dir, n.Name), "run")
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return unix.Mount(dir, "/run", "", unix.MS_BIND, "")
}

func realPath(path string) string {
	if p, err := filepath.EvalSymlinks(path); err == nil {
		return p
	}
	// A dangling link into /run, for example without systemd-resolved, can be completed on the node's own /run.
	if p, err := os.Readlink(path); err == nil {
		if !filepath.IsAbs(p) {
			p = filepath.Join(filepath.Dir(path), p)
		}
		return p
	}
	return path
}

// bindFile mounts source on target. If target is missing, it is created on the node's own /run. Elsewhere it is
// skipped, because the machine's files must not be changed.
func bindFile(source, target string) error {
	if strings.HasPrefix(target, "/run/") {
		if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(target, nil, 0o644); err != nil {
			return err
		}
	}
	if _, err := os.Stat(target); err != nil {
		return nil
	}
	if err := unix.Mount(source, target, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("cannot show the lab's file at %s: %w", target, err)
	}
	return nil
}
