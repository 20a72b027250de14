package containerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

func lookUpNAS(_ context.Context, host string) ([]string, error) {
	if host != "nas" {
		return nil, errors.New("no such host")
	}
	return []string{"2001:db8::9", "192.0.2.9"}, nil
}

func TestOptionsOfAVolumeBecomeArgumentsOfMount(t *testing.T) {
	for _, c := range []struct {
		kind, device, options string
		flags                 uintptr
		data                  string
	}{
		{"nfs", ":/a", "addr=nas,nolock,ro,noatime", unix.MS_RDONLY | unix.MS_NOATIME, "addr=192.0.2.9,nolock"},
		{"nfs4", "nas:/a", "", 0, "addr=192.0.2.9"},
		{"nfs", "[2001:db8::1]:/a", "ro,rw,defaults", 0, "addr=2001:db8::1"},
		{"cifs", "//nas/a", "password=a,,ro,vers=3", 0, "addr=192.0.2.9,password=a,,ro,vers=3"},
		{"cifs", "//other/a", "ip=192.0.2.1", 0, "addr=192.0.2.1"},
		{"none", "/a:/b", "rbind", unix.MS_BIND | unix.MS_REC, ""},
		{"cifs", "//other/a", "password=a", 0, `its server "other" cannot be found: no such host`},
	} {
		o := model.VolumeOptions{Type: c.kind, Device: c.device, Options: c.options}
		flags, data, err := mountArguments(t.Context(), o, lookUpNAS)
		if err != nil {
			data = err.Error()
		}
		if flags != c.flags || data != c.data {
			t.Errorf("%+v: %#x, %s", c, flags, data)
		}
	}
}

func FuzzOptionsOfAVolumeNeverMoveAMount(f *testing.F) {
	f.Add("nas:/a", "remount,move,,ro,bind")
	f.Fuzz(func(t *testing.T, device, options string) {
		o := model.VolumeOptions{Type: "nfs", Device: device, Options: options}
		if flags, _, _ := mountArguments(t.Context(), o, lookUpNAS); flags&(unix.MS_MOVE|unix.MS_REMOUNT) != 0 {
			t.Errorf("%+v: %#x", o, flags)
		}
	})
}

func TestDeadServerRejectsItsTasksAndTakesOneThread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, answers := New(Config{Volumes: t.TempDir()}), make(chan struct{})
		var calls atomic.Int32
		e.mount = func(string, string, string, uintptr, string) error {
			calls.Add(1)
			<-answers
			return unix.ETIMEDOUT
		}
		defer synctest.Wait()
		defer close(answers)
		mounts := []model.Mount{{Type: model.MountVolume, Source: "v", Target: "/v",
			Volume: &model.VolumeOptions{Type: "cifs", Device: "//192.0.2.9/a", Options: "password=sesame"}}}
		for _, id := range []model.TaskID{"a", "b", "c"} {
			changed := make(chan struct{})
			if waiting, err := e.Mount(id, 0, mounts, func() { close(changed) }); waiting == "" || err != nil {
				t.Fatalf("it does not wait: %v", err)
			}
			if err := e.CreateVolume(string(id), model.VolumeOptions{}); err != nil {
				t.Error(err)
			}
			<-changed
			_, err := e.Mount(id, 0, mounts, nil)
			if got := fmt.Sprint(err); got != "volume v: its server or disk does not answer within 30s" {
				t.Error(got)
			}
			if err := e.removeFiles(id); err != nil {
				t.Error(err)
			}
		}
		if calls.Load() != 1 {
			t.Errorf("%d calls hang", calls.Load())
		}
	})
}

func TestVolumeIsFilledAgainAfterACrash(t *testing.T) {
	root, dir := t.TempDir(), t.TempDir()
	v := volume{Mount: model.Mount{Target: "/"}, home: dir, source: dir}
	for _, name := range []string{root + "/a", root + "/b", dir + "/a", v.filling() + "/half"} {
		if err := os.MkdirAll(name, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	err := v.fill(root)
	names, _ := filepath.Glob(dir + "/*")
	if got := strings.ReplaceAll(fmt.Sprint(names), dir, ""); got != "[/a /b]" || err != nil || v.needsFiles() {
		t.Errorf("%s, %v", got, err)
	}
}

// On an NFS export with root_squash, root has no more rights than a thread without capabilities has here.
func TestVolumeIsOpenedWithoutPermissionToRead(t *testing.T) {
	dir := t.TempDir()
	defer os.Chmod(dir+"/db", 0o700)
	defer os.Chmod(dir, 0o700)
	runtime.LockOSThread() // the thread ends with the test
	var none [2]unix.CapUserData
	err := errors.Join(os.Mkdir(dir+"/db", 0), os.Symlink("db", dir+"/in"), os.Symlink("..", dir+"/out"),
		os.Chmod(dir, 0o100), unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]))
	if err != nil {
		t.Fatal(err)
	}
	want, _ := os.Stat(dir + "/db")
	for _, c := range [][2]string{{dir + "/db", ""}, {dir, "db"}, {dir, "in"}} {
		f, err := openBelow(c[0], c[1])
		if got, _ := f.Stat(); !os.SameFile(got, want) {
			t.Errorf("%q: %v", c, err)
		}
		f.Close()
	}
	if _, err := openBelow(dir, "out"); err == nil {
		t.Error("a link leads out of the volume")
	}
}
