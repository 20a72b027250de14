package kernel

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os/exec"
	"sync"
	"syscall"
	"testing"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

// TestKernelHeldPortRefuses checks that a bound port without rules refuses connections at once, and that no other
// program can bind it. It is not parallel, because a process that another test starts has the socket for a moment.
func TestKernelHeldPortRefuses(t *testing.T) {
	ns := kerneltest.NewNamespace(t)
	h := NewHolder(ns.Path)
	ports := []ingress.Port{
		{Protocol: model.TCP, Published: 8080},
		{Protocol: model.TCP, Published: 8081, Mode: model.PublishHost, HostIP: netip.MustParseAddr("127.0.0.1")},
	}
	if held, err := h.Hold(ports); err != nil || len(held) != len(ports) {
		t.Fatalf("held %v: %v", held, err)
	}
	ns.Do(func() error {
		for _, addr := range []string{"127.0.0.1:8080", "127.0.0.1:8081"} {
			if c, err := net.DialTimeout("tcp", addr, patience); !errors.Is(err, syscall.ECONNREFUSED) {
				if err == nil {
					c.Close()
				}
				t.Errorf("connecting to %s: %v, want it refused", addr, err)
			}
			if l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", addr); !errors.Is(err, syscall.EADDRINUSE) {
				if err == nil {
					l.Close()
				}
				t.Errorf("listening on %s: %v, want it in use", addr, err)
			}
		}
		return nil
	})
	h.Release(nil)
	ns.Do(func() error {
		l, err := net.Listen("tcp", "127.0.0.1:8080")
		if err != nil {
			t.Errorf("a port that was let go: %v", err)
			return nil
		}
		return l.Close()
	})
}

// TestKernelPortIsHeldAgainWhileProgramsStart is not parallel, because its child processes copy all sockets.
func TestKernelPortIsHeldAgainWhileProgramsStart(t *testing.T) {
	h := NewHolder(kerneltest.NewNamespace(t).Path)
	ctx, stop := context.WithCancel(t.Context())
	var starter sync.WaitGroup
	defer starter.Wait()
	defer stop()
	starter.Go(func() {
		defer stop()
		for range 100 {
			if err := exec.Command("true").Run(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	ports := []ingress.Port{{Protocol: model.TCP, Published: 8080}, {Protocol: model.UDP, Published: 8080}}
	for ctx.Err() == nil {
		if held, err := h.Hold(ports); err != nil || len(held) != len(ports) {
			t.Fatalf("held %v: %v %v", held, err, h.Degraded())
		}
		h.Release(nil)
	}
}
