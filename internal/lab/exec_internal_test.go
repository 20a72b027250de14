package lab

import (
	"bytes"
	"io"
	"os"
	"testing"
	"time"
)

// Data that was written before a pipe's deadline is read even if the reader was late. The reader does not wait until
// the other end closes.
func TestDrain(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	want := bytes.Repeat([]byte("x"), 60000)
	if _, err := w.Write(want); err != nil {
		t.Fatal(err)
	}
	if err := r.SetReadDeadline(time.Now().Add(-time.Second)); err != nil {
		t.Fatal(err)
	}
	var got bytes.Buffer
	if n, err := io.Copy(&got, r); err == nil {
		t.Fatalf("%d octets were read after the deadline: drain is not needed", n)
	}
	drain(&got, r)
	if !bytes.Equal(got.Bytes(), want) {
		t.Errorf("%d octets of %d", got.Len(), len(want))
	}
}
