package floatloop

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/model"
)

var routedFront = model.FloatingAddress{Spec: model.FloatingSpec{
	Name: "front", IPs: []netip.Addr{netip.MustParseAddr("192.0.2.5"), netip.MustParseAddr("2001:db8::5")},
}}

func hooksOf(t *testing.T, script string) (h *hooks, revoked *atomic.Bool) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("hook", []byte("#!/bin/sh\n"+script), 0o700); err != nil {
		t.Fatal(err)
	}
	revoked = new(atomic.Bool)
	granted := func(context.Context, model.FloatingID, time.Duration) bool { return !revoked.Load() }
	h = newHooks(Config{Hook: "./hook", HasGrant: granted}, nil)
	t.Cleanup(h.running.Wait)
	return h, revoked
}

func TestHookFailsWithItsLastLine(t *testing.T) {
	for script, want := range map[string]string{
		"echo fine": "<nil>",
		"exit 3":    "failed: exit status 3",
		`seq 100000; echo "$@" >&2; echo; exit 1`: "failed: front 192.0.2.5 2001:db8::5",
	} {
		h, _ := hooksOf(t, script)
		if err := h.run(t.Context(), routedFront); !strings.HasSuffix(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", script, err, want)
		}
	}
}

func TestHookNeedsAConfirmedGrant(t *testing.T) {
	h, revoked := hooksOf(t, "touch ran")
	revoked.Store(true)
	err := h.run(t.Context(), routedFront)
	if _, missing := os.Stat("ran"); missing == nil || !errors.Is(err, floating.ErrNoGrant) {
		t.Errorf("it has run: %v", err)
	}
}

func TestHookEndsWithTheGrant(t *testing.T) {
	h, revoked := hooksOf(t, "(sleep 60; echo survived) >pipe & wait")
	if err := syscall.Mkfifo("pipe", 0o600); err != nil {
		t.Fatal(err)
	}
	result := make(chan error, 1)
	go func() { result <- h.run(t.Context(), routedFront) }()
	pipe, err := os.Open("pipe")
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	revoked.Store(true)
	out, _ := io.ReadAll(pipe)
	if err := <-result; len(out) > 0 || !errors.Is(err, floating.ErrNoGrant) {
		t.Errorf("its child wrote %q: %v", out, err)
	}
}

func TestHookThatHangsIsKilled(t *testing.T) {
	h, _ := hooksOf(t, "sleep 10")
	h.timeout = 10 * time.Millisecond
	if err := h.run(t.Context(), routedFront); !strings.Contains(fmt.Sprint(err), "killed after") {
		t.Error(err)
	}
}

func TestHooksRunOneAtATime(t *testing.T) {
	h, _ := hooksOf(t, "mkdir lock && sleep 0.02 && rmdir lock")
	var wg sync.WaitGroup
	for range 5 {
		wg.Go(func() {
			if err := h.run(t.Context(), routedFront); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
}

func FuzzLastLine(f *testing.F) {
	f.Add([]byte("a\n\x1b[1m\xff\rb\n\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		line := tail(b).lastLine()
		if !utf8.ValidString(line) || utf8.RuneCountInString(line) > 200 || strings.ContainsAny(line, "\r\n\x1b") {
			t.Errorf("%q", line)
		}
	})
}
