package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// A volume with a device or a subpath is mounted by the daemon, so that a server is reached by the node's network. The
// mount point exists only until the container has started, which then holds the mount alone. So the node keeps no mount
// of a server that may die, and no removal of files can reach a server's.

const (
	// mountTimeout is the time after which a task is rejected if a mount has not returned.
	mountTimeout = 30 * time.Second
	// unmountTimeout bounds the wait for a server that has died since.
	unmountTimeout = 2 * time.Second
)

// mounting is the state of Mount for one run of a task. Engine.mu protects it.
type mounting struct {
	run     uint64
	cancel  context.CancelFunc
	waiting string
	err     error
}

// deviceOf returns the settings by which a volume is mounted.
func (cfg Config) deviceOf(m model.Mount) (model.VolumeOptions, error) {
	switch err := m.Validate(); { // a template may have given any name
	case err == nil && m.Volume != nil && m.Volume.Device != "":
		return *m.Volume, nil
	case err != nil || m.Unnamed():
		return model.VolumeOptions{}, err
	}
	return cfg.VolumeOptions(m.Source)
}

func needsMount(m model.Mount, device model.VolumeOptions) bool {
	return device.Device != "" || m.Subpath != ""
}

func (cfg Config) mountPoint(id model.TaskID, m model.Mount) string {
	return cfg.VolumePath(mountPrefix + string(id) + "." + hashed(m.Target))
}

// Mount mounts the volumes that need it for a run of a task. It does not block. While waiting is not empty, the task
// must not start, and changed will be called.
func (e *Engine) Mount(id model.TaskID, run uint64, mounts []model.Mount, changed func(),
) (waiting string, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if st := e.mounting[id]; st != nil && st.run == run {
		return st.waiting, st.err
	} else if st != nil {
		st.cancel()
	}
	var todo []volumeDevice
	for _, m := range mounts {
		if m.Type != model.MountVolume {
			continue
		}
		device, err := e.deviceOf(m)
		if err != nil {
			return "", aboutVolume(m, err)
		}
		if needsMount(m, device) {
			todo = append(todo, volumeDevice{m, device, e.mountPoint(id, m)})
		}
	}
	if len(todo) == 0 {
		return "", nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	st := &mounting{run: run, cancel: cancel, waiting: "mounting its volumes"}
	e.mounting[id], e.known[id] = st, true
	go func() {
		var err error
		for _, v := range todo {
			if err = e.mountInTime(ctx, id, v); err != nil {
				err = aboutVolume(v.Mount, err)
				e.unmountAll(id)
				break
			}
		}
		e.mu.Lock()
		st.waiting, st.err = "", err
		e.mu.Unlock()
		changed()
	}()
	return st.waiting, nil
}

type volumeDevice struct {
	model.Mount
	device model.VolumeOptions
	point  string
}

// mountInTime gives up on a mount that hangs. The call cannot be interrupted, so each device has only one at a time.
func (e *Engine) mountInTime(ctx context.Context, id model.TaskID, v volumeDevice) error {
	ctx, cancel := context.WithTimeoutCause(ctx, mountTimeout,
		model.CauseStuck.Of(v.Source).Errorf("its server or disk does not answer within %s", mountTimeout))
	defer cancel()
	unlock, err := e.lock(ctx, fmt.Sprint("mount ", v.Source, v.device))
	if err != nil {
		return context.Cause(ctx)
	}
	result := make(chan error)
	go func() {
		defer unlock()
		select {
		case result <- e.mountVolume(ctx, id, v):
		case <-ctx.Done():
			unmount(v.point)
		}
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// mountVolume mounts a volume's device, and then binds the part that the task gets to its mount point.
func (e *Engine) mountVolume(ctx context.Context, id model.TaskID, v volumeDevice) error {
	dir, err := e.ensureVolume(id, v.Mount)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(e.TaskDir(id), 0o700); err != nil { // Look finds the task by it after a crash
		return err
	}
	point := v.point
	switch {
	case v.device.Type == "tmpfs" && !v.Unnamed():
		dir, err = e.shareTmpfs(ctx, id, v)
	case v.device.Device != "":
		dir = point + ".whole"
		err = e.mountDevice(ctx, v.device, dir)
		defer unmount(dir)
	}
	if err != nil {
		return err
	}
	part, err := openBelow(dir, v.Subpath)
	if err != nil {
		return err
	}
	defer part.Close()
	unmount(point) // of an earlier daemon
	if st, _ := part.Stat(); st != nil && st.IsDir() {
		err = os.Mkdir(point, 0o700)
	} else {
		err = os.WriteFile(point, nil, 0o600)
	}
	if err != nil {
		return err
	}
	if err := unix.Mount(fmt.Sprint("/proc/self/fd/", part.Fd()), point, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return err
	}
	return makePrivate(point)
}

// makePrivate keeps the unmounting of a bind mount from reaching the mounts below its source.
func makePrivate(point string) error {
	return unix.Mount("", point, "", unix.MS_PRIVATE|unix.MS_REC, "")
}

// openBelow opens a path in dir, and makes it a directory if it is missing. No link can lead it out of dir, not even
// one that a container changes meanwhile. It needs no permission to read, which root lacks on NFS with root_squash.
func openBelow(dir, path string) (*os.File, error) {
	top, err := os.OpenFile(dir, unix.O_PATH, 0)
	if err != nil || path == "" {
		return top, err
	}
	defer top.Close()
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_MAGICLINKS}
	if fd, err := unix.Openat2(int(top.Fd()), path, &how); err == nil {
		return os.NewFile(uintptr(fd), path), nil
	}
	return createBelow(dir, path)
}

// createBelow is openBelow for a missing path, and before Linux 5.6. It opens each directory for reading.
func createBelow(dir, path string) (f *os.File, err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	if _, err = root.Stat(path); errors.Is(err, os.ErrNotExist) {
		err = root.MkdirAll(path, 0o755)
	}
	if err == nil {
		f, err = root.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
	}
	if err != nil {
		return nil, fmt.Errorf("subpath %s: %w", path, cmp.Or(errors.Unwrap(err), err))
	}
	return f, nil
}

// mountDevice mounts a device on a new directory. Its errors do not have the options.
func (e *Engine) mountDevice(ctx context.Context, o model.VolumeOptions, dir string) error {
	flags, data, err := mountArguments(ctx, o, net.DefaultResolver.LookupHost)
	if err != nil {
		return err
	}
	unmount(dir)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	err = e.mount(o.Device, dir, o.Type, flags, data)
	if err == nil && flags&unix.MS_BIND != 0 {
		err = makePrivate(dir)
		if rest := flags &^ unix.MS_REC; err == nil && rest != unix.MS_BIND { // a bind ignores other flags at first
			err = unix.Mount("", dir, "", rest|unix.MS_REMOUNT, "")
		}
	}
	switch {
	case errors.Is(err, unix.ENODEV):
		return fmt.Errorf("the kernel of this node has no file system %s", o.Type)
	case errors.Is(err, unix.EINPROGRESS): // of CIFS
		return fmt.Errorf("cannot mount %s: its server does not answer", o.Device)
	case err != nil:
		return fmt.Errorf("cannot mount %s: %w", o.Device, err)
	}
	return nil
}

// shareTmpfs returns the directory of a volume in memory. It stays mounted while a TaskDir has a file of its name.
func (e *Engine) shareTmpfs(ctx context.Context, id model.TaskID, v volumeDevice) (string, error) {
	name := tmpfsPrefix + hashed(v.Source)
	dir := e.VolumePath(name)
	return dir, e.withScratch(func(string) error {
		if err := os.WriteFile(filepath.Join(e.TaskDir(id), name), nil, 0o600); err != nil {
			return err
		}
		var above, here unix.Stat_t
		if err := unix.Stat(e.Volumes, &above); err != nil {
			return err
		}
		if unix.Stat(dir, &here) == nil && here.Dev != above.Dev {
			return nil
		}
		return e.mountDevice(ctx, v.device, dir)
	})
}

// Unmount removes the mount points of Mount. A container that has started keeps its mounts. e may be nil.
func (e *Engine) Unmount(id model.TaskID) {
	if e == nil {
		return
	}
	e.mu.Lock()
	st := e.mounting[id]
	delete(e.mounting, id)
	e.mu.Unlock()
	if st != nil {
		st.cancel()
		e.unmountAll(id)
	}
}

func (cfg Config) unmountAll(id model.TaskID) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, name := range cfg.entries(mountPrefix + string(id) + ".") {
			unmount(cfg.VolumePath(name))
		}
	}()
	select {
	case <-done:
	case <-time.After(unmountTimeout):
	}
}

// unmount removes a mount point. That also ends the copies of the mount in the namespaces of shims.
func unmount(point string) {
	_ = unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) // nothing may be mounted
	_ = os.Remove(point)
}

// entries returns the names in the directory of the volumes that have a prefix.
func (cfg Config) entries(prefix string) (names []string) {
	all, _ := os.ReadDir(cfg.Volumes) // it may be missing
	for _, e := range all {
		if strings.HasPrefix(e.Name(), prefix) {
			names = append(names, e.Name())
		}
	}
	return names
}

// removeFiles removes the mount points and the TaskDir of a container that has ended.
func (e *Engine) removeFiles(id model.TaskID) error {
	e.Unmount(id)
	if !exists(e.TaskDir(id)) {
		return nil
	}
	e.unmountAll(id) // of an earlier daemon
	if err := os.RemoveAll(e.TaskDir(id)); err != nil || len(e.entries(tmpfsPrefix)) == 0 {
		return err
	}
	return e.withScratch(func(string) error {
		for _, name := range e.entries(tmpfsPrefix) {
			used := false
			for _, task := range e.entries(taskPrefix) {
				used = used || exists(filepath.Join(e.Volumes, task, name))
			}
			if !used {
				unmount(e.VolumePath(name))
			}
		}
		return nil
	})
}
