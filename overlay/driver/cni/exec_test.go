package cni

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

func script(t *testing.T, dir, text string) string {
	t.Helper()
	path := filepath.Join(dir, "plugin")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestChildrenEndWithThePlugin(t *testing.T) {
	dir := t.TempDir()
	fifo := filepath.Join(dir, "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	plugin := script(t, dir, "sleep 600 3>"+fifo+" & wait")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := exec().ExecPlugin(ctx, plugin, nil, os.Environ())
		ended <- err
	}()
	child, err := os.Open(fifo) // blocks until the child runs
	cancel()
	if err != nil {
		t.Fatal(err)
	}
	defer child.Close()
	child.SetReadDeadline(testwait.Deadline())
	if _, err := io.ReadAll(child); err != nil {
		t.Fatalf("the child goes on: %v", err)
	}
	if <-ended == nil {
		t.Error("the killed plugin has succeeded")
	}
}

func TestFailingDelBacksOff(t *testing.T) {
	dir, now := t.TempDir(), time.Unix(0, 0)
	script(t, dir, "echo broken >&2; exit 1")
	d := New(Config{Dir: dir})
	d.now = func() time.Time { return now }
	wish := driver.Wish{Name: "n", BinDir: dir, Conf: `{"cniVersion":"1.0.0","name":"n","plugins":[{"type":"plugin"}]}`}
	if err := d.write(record{Sandbox: "box", Interface: "eth0", Wish: wish}); err != nil {
		t.Fatal(err)
	}
	for ; now.Unix() < 3600; now = now.Add(4 * time.Second) {
		if d.Detach(t.Context(), "box") == nil {
			t.Fatal("no error")
		}
	}
	if left := d.Leftovers(); len(left) != 1 || left[0].Attempts != 12 || !strings.Contains(left[0].Why, "broken") {
		t.Errorf("after an hour: %+v", left)
	}
	script(t, dir, "")
	now = now.Add(mostPause)
	if err := d.Detach(t.Context(), "box"); err != nil || len(d.Leftovers()) > 0 {
		t.Errorf("with the plugin repaired: %v, %+v", err, d.Leftovers())
	}
}
