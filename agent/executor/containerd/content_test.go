package containerd

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

type slowReader struct{ io.Reader }

func (r slowReader) Read(b []byte) (int, error) {
	time.Sleep(chunkTime / 2)
	return r.Reader.Read(b)
}

func TestChunksGatherSmallReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, buf := iotest.OneByteReader(strings.NewReader("abcdefghi")), make([]byte, 4)
		expect := func(r io.Reader, want string, wantErr error) {
			t.Helper()
			if n, err := readChunk(r, buf); string(buf[:n]) != want || err != wantErr {
				t.Errorf("got %q and %v, want %q and %v", buf[:n], err, want, wantErr)
			}
		}
		expect(source, "abcd", nil)
		expect(slowReader{source}, "ef", nil)
		expect(source, "ghi", io.EOF)
	})
}
