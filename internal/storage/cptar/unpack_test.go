package cptar

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/moby/go-archive"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
	"github.com/swarmnet/swarmnet/internal/storage/volumetar"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

var then = time.Unix(1e9, 0)

// archiveOf takes entries as TYPE NAME TEXT, separated by commas. TEXT is the content, or the target of a link.
func archiveOf(t *testing.T, entries string) *bytes.Buffer {
	b := new(bytes.Buffer)
	w := tar.NewWriter(b)
	for entry := range strings.SplitSeq(entries, ",") {
		e := strings.Split(entry+" ", " ")
		h := &tar.Header{Typeflag: e[0][0], Name: e[1], Linkname: e[2], Mode: 0o4751, ModTime: then}
		if h.Typeflag == tar.TypeReg {
			h.Size = int64(len(e[2]))
		}
		must(t, w.WriteHeader(h))
		_, err := io.WriteString(w, e[2][:h.Size])
		must(t, err)
	}
	must(t, w.Close())
	return b
}

func describe(t *testing.T, dir string) (text string) {
	must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		must(t, err)
		var content []byte
		if info.Mode().IsRegular() {
			content, err = os.ReadFile(path)
		}
		text += fmt.Sprintln(path[len(dir):], info.Mode(), info.ModTime().Equal(then), string(content))
		return err
	}))
	return text
}

func TestResultsAreThoseOfDocker(t *testing.T) {
	for _, entries := range []string{
		"5 .,5 d,5 e,0 d/f one,1 e/h d/f,2 l d,6 p", "0 /a/b/c one", "0 f one,1 h f,0 f two", "0 f one,2 l f,0 l two",
		"5 d,0 d/f one,0 d two", "0 f one,5 f", "2 l /run,0 l/f one,5 l/d,1 h l/f", "2 l ..,0 l/f one", "0 ../f one",
		"6 p,0 p/f one", "2 l new,0 l/f one", "V label",
	} {
		for _, keepDirs := range []bool{false, true} {
			options := &archive.TarOptions{
				NoOverwriteDirNonDir: keepDirs, ChownOpts: &archive.ChownOpts{UID: os.Getuid(), GID: os.Getgid()},
			}
			ours, dockers := t.TempDir(), t.TempDir()
			err := Unpack(t.Context(), ours, archiveOf(t, entries), options)
			wantErr := archive.Unpack(archiveOf(t, entries), dockers, options)
			if got, want := describe(t, ours), describe(t, dockers); got != want || (err == nil) != (wantErr == nil) {
				t.Errorf("%s: got %v\n%swant %v\n%s", entries, err, got, wantErr, want)
			}
		}
	}
}

func TestNoHalfFileIsLeft(t *testing.T) {
	dir := t.TempDir()
	options := &archive.TarOptions{NoLchown: true}
	must(t, Unpack(t.Context(), dir, archiveOf(t, "0 old before,5 dir"), options))
	before := describe(t, dir)
	for _, name := range []string{"old", "new", "dir"} {
		err := Unpack(t.Context(), dir, io.LimitReader(archiveOf(t, "0 "+name+" after"), 512+2), options)
		if got := describe(t, dir); !errors.Is(err, untar.ErrTruncated) || got != before {
			t.Errorf("%s: %v\n%s", name, err, got)
		}
	}
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestHeadersOfDirectoriesDoNotStayInMemory(t *testing.T) {
	options := &archive.TarOptions{NoLchown: true}
	for name, unpack := range map[string]func(string, io.Reader) error{
		"cp":     func(dir string, r io.Reader) error { return Unpack(t.Context(), dir, r, options) },
		"volume": func(dir string, r io.Reader) error { return volumetar.Unpack(t.Context(), dir, r, nil) },
	} {
		r, pipe := io.Pipe()
		done := make(chan error, 1)
		dir := t.TempDir()
		before := liveHeap()
		go func() {
			err := unpack(dir, r)
			r.CloseWithError(err)
			done <- err
		}()
		w := tar.NewWriter(pipe)
		for i := range 50 {
			must(t, w.WriteHeader(&tar.Header{
				Typeflag: tar.TypeDir, Name: fmt.Sprint("é", i), Mode: 0o700, Uid: os.Getuid(), Gid: os.Getgid(),
				PAXRecords: map[string]string{"SCHILY.xattr.com.apple.ResourceFork": strings.Repeat("x", 1e6)},
			}))
		}
		if grown := liveHeap() - before; grown > 25e6 {
			t.Errorf("%s holds %d bytes", name, grown)
		}
		must(t, w.Close(), pipe.Close(), <-done)
	}
}
