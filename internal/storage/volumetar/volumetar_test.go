package volumetar

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func sumOf(t *testing.T, dir string) string {
	t.Helper()
	sum, err := Sum(t.Context(), dir)
	must(t, err)
	return string(sum)
}

func writeAt(path string, at int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		_, err = f.WriteAt([]byte("data"), at)
	}
	return errors.Join(err, f.Close())
}

// sample returns a directory with each kind of file that any user can make, and its archive.
func sample(t *testing.T) (string, []byte) {
	dir, archive := t.TempDir(), new(bytes.Buffer)
	must(t, os.Mkdir(dir+"/d", 0o750), writeAt(dir+"/d/.wh.file", 0), os.Link(dir+"/d/.wh.file", dir+"/hard"),
		os.Symlink("/nowhere", dir+"/link"), unix.Mkfifo(dir+"/fifo", 0o640), unix.Chmod(dir+"/hard", 0o4711),
		writeAt(dir+"/holes", 1<<20), os.Truncate(dir+"/holes", 8<<20), os.WriteFile(dir+"/zeros", zeros[:], 0o600),
		writeAt(dir+"/\xff\n"+strings.Repeat("é", 100), 9000), os.Chtimes(dir+"/d", time.Time{}, time.Unix(1e9, 5)))
	_ = unix.Setxattr(dir+"/hard", "user.a", []byte("\x00\n"), 0) // if the file system has them
	_ = unix.Setxattr(dir+"/hard", "user.empty", nil, 0)
	_ = unix.Setxattr(dir+"/hard", "user.a=b%3D", []byte("c"), 0)
	_ = os.Lchown(dir+"/link", 70, 80) // if this is root
	must(t, Pack(t.Context(), archive, dir))
	return dir, archive.Bytes()
}

func TestCopyEqualsItsSource(t *testing.T) {
	from, archive := sample(t)
	if len(archive) > 1<<20 {
		t.Errorf("the archive has %d bytes, so it contains the holes", len(archive))
	}
	to, compressed := t.TempDir(), new(bytes.Buffer)
	z := gzip.NewWriter(compressed)
	_, err := z.Write(archive)
	must(t, err, z.Close(), Unpack(t.Context(), to, compressed, func(error) {}))
	describe := func(path string) string {
		var st syscall.Stat_t
		must(t, syscall.Lstat(path, &st))
		size, _ := unix.Llistxattr(path, nil)
		return fmt.Sprint(st.Mode, st.Uid, st.Gid, st.Nlink, st.Size, st.Blocks, st.Mtim, size)
	}
	for _, name := range []string{"", "/d", "/hard", "/link", "/fifo", "/holes", "/zeros"} {
		if got, want := describe(to+name), describe(from+name); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
	last := sumOf(t, to)
	if last != sumOf(t, from) {
		t.Error("the checksums differ")
	}
	for what, change := range map[string]func() error{
		"a hole": func() error { return writeAt(to+"/holes", 2<<20) },
		"data":   func() error { return writeAt(to+"/holes", 1<<20+1) },
		"a mode": func() error { return os.Chmod(to+"/d", 0o711) },
		"a name": func() error { return os.Rename(to+"/fifo", to+"/fifa") },
	} {
		was := last
		must(t, change())
		last = sumOf(t, to)
		if last == was {
			t.Errorf("the checksum misses a change of %s", what)
		}
	}
}

func TestTruncatedArchivesAreRefused(t *testing.T) {
	_, archive := sample(t)
	for size := 0; size < len(archive); size += 512 {
		err := Unpack(t.Context(), t.TempDir(), bytes.NewReader(archive[:size]), func(error) {})
		if !errors.Is(err, untar.ErrTruncated) {
			t.Errorf("%d of %d bytes: %v", size, len(archive), err)
		}
	}
}

func TestCoarsenKeepsAllData(t *testing.T) {
	var data []untar.Extent
	for i := range int64(3 * portableExtents) {
		data = append(data, untar.Extent{Offset: i * 3 * blockSize, Length: blockSize})
	}
	got := fitMap(append([]untar.Extent{}, data...))
	if len(got) != portableExtents {
		t.Fatalf("%d extents", len(got))
	}
	for _, e := range data {
		if e.Offset >= got[0].Offset+got[0].Length {
			got = got[1:]
		}
		if e.Offset < got[0].Offset || e.Offset+e.Length > got[0].Offset+got[0].Length {
			t.Fatalf("%v is not in %v", e, got[0])
		}
	}
}

// FuzzUnpackStaysInside takes entries as TYPE NAME LINK, separated by commas. / begins at the test's directory.
func FuzzUnpackStaysInside(f *testing.F) {
	for _, entries := range []string{
		"0 ../out/file", "0 /out/file", "2 l ../out,0 l/file", "2 l /out,5 l/new", "2 l ../out/file,0 l",
		"1 h ../out/file,0 h", "2 l ../out,1 h l/file", "2 l ../out,5 l", "5 d,2 d ../out", "5 ..", "6 p,0 p/x",
		"5 a,5 b,2 l a,5 l/x,2 l b,2 b/x ../../out", "2 l ../out/new,0 l/x/y", "0 f,5 ..",
	} {
		f.Add(entries)
	}
	f.Fuzz(func(t *testing.T, entries string) {
		if strings.Count(entries, "..") > 3 { // even a faulty Unpack stays in the test's directory
			return
		}
		top, archive := t.TempDir(), new(bytes.Buffer)
		dir := top + "/1/2/3"
		must(t, os.MkdirAll(dir+"/out", 0o700), writeAt(dir+"/out/file", 0))
		before, tw := sumOf(t, top), tar.NewWriter(archive)
		for entry := range strings.SplitSeq(strings.ReplaceAll(entries, " /", " "+dir+"/"), ",") {
			if e := strings.Split(entry+"  ", " "); e[0] != "" {
				_ = tw.WriteHeader(&tar.Header{
					Typeflag: e[0][0], Name: e[1], Linkname: e[2], Mode: 0o777, Uid: os.Getuid(), Gid: os.Getgid(),
				})
			}
		}
		_ = tw.Close()
		must(t, os.Mkdir(dir+"/in", 0o700))
		_ = Unpack(t.Context(), dir+"/in", archive, func(error) {})
		var st syscall.Stat_t
		must(t, syscall.Lstat(dir+"/out/file", &st), os.RemoveAll(dir+"/in"))
		if st.Nlink != 1 || sumOf(t, top) != before {
			t.Error("the archive has reached outside")
		}
	})
}

func TestUnknownUserInAnACLOnlyWarns(t *testing.T) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	acl := map[string]string{"SCHILY.acl.access": "user::rw-,user:no-such-user:r--,group::---,mask::r--,other::---"}
	h := &tar.Header{Name: "f", Mode: 0o640, Uid: os.Getuid(), Gid: os.Getgid(), PAXRecords: acl}
	var warning error
	dir := t.TempDir()
	must(t, w.WriteHeader(h), w.Close(), Unpack(t.Context(), dir, &archive, func(why error) { warning = why }))
	if _, err := os.Stat(dir + "/f"); err != nil || !errors.Is(warning, errUnknownName) {
		t.Errorf("the file: %v; the warning: %v", err, warning)
	}
}
