package kernel

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
)

func TestKernelCapacity(t *testing.T) {
	kerneltest.Require(t, kerneltest.Bridge)
	const instances = 5
	for range instances {
		fd, err := unix.InotifyInit1(unix.IN_CLOEXEC)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(fd)
	}
	a, b := kerneltest.NewNamespace(t), kerneltest.NewNamespace(t)
	fabric := kerneltest.Switch(t, 1500, kerneltest.End{NS: a, Name: "eth0"}, kerneltest.End{NS: b, Name: "eth0"})
	fabric.With(func(c *nl.Conn) error {
		got := capacity(c, c)
		if got.Inotify.Used < instances || got.Inotify.Limit == 0 || got.BridgePorts.Used != 2 ||
			got.Threads.Used == 0 || got.Threads.Limit == 0 || got.PIDs.Limit == 0 {
			t.Errorf("%+v", got)
		}
		return nil
	})
}
