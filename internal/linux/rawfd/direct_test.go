package rawfd

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func openPipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		r.Close()
		w.Close()
	})
	return r, w
}

// With one processor, a call that blocks unannounced would keep the other end from running.
func TestDirectPassesMoreThanAPipeHolds(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	sent := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	for _, blocking := range []bool{false, true} {
		r, w := openPipe(t)
		if blocking {
			r.Fd()
			w.Fd()
		}
		go func() {
			defer w.Close()
			if n, err := NewDirect(w).Write(sent); n != len(sent) || err != nil {
				t.Errorf("blocking %t: wrote %d bytes: %v", blocking, n, err)
			}
		}()
		if got, err := io.ReadAll(NewDirect(r)); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("blocking %t: read %d of %d bytes: %v", blocking, len(got), len(sent), err)
		}
	}
}

func TestDirectEndsAtADeadlineAndAtAClosedEnd(t *testing.T) {
	r, w := openPipe(t)
	_ = r.SetReadDeadline(time.Now().Add(time.Millisecond))
	if _, err := NewDirect(r).Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after the deadline: %v", err)
	}
	r.Close()
	if _, err := NewDirect(w).Write([]byte("x")); !errors.Is(err, unix.EPIPE) {
		t.Errorf("without a reader: %v", err)
	}
}
