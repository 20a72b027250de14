package untar

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

const pieces = 30 // more than the old format has in its header and the next block

// sparseArchives returns GNU tar's archives of a file with an x at each multiple of gap, and of an ordinary file.
func sparseArchives(t testing.TB, gap int64) map[string][]byte {
	testenv.NeedsPrograms(t, "tar")
	dir := t.TempDir()
	f, err := os.Create(dir + "/holes")
	must(t, err)
	for i := range int64(pieces) {
		_, err := f.WriteAt([]byte("x"), i*gap)
		must(t, err)
	}
	must(t, f.Truncate(pieces*gap), f.Close(), os.WriteFile(dir+"/next", []byte("next"), 0o600))
	archives := map[string][]byte{}
	const pax = "pax --sparse-version="
	for _, format := range []string{"gnu", pax + "0.0", pax + "0.1", pax + "1.0"} {
		cmd := exec.Command("tar", strings.Fields("-cSf - --format="+format+" holes next")...)
		cmd.Dir = dir
		archives[format], err = cmd.Output()
		must(t, err)
	}
	return archives
}

// writes is a File that keeps what it gets, by offset.
type writes map[int64]string

func (writes) Truncate(int64) error { return nil }

func (w writes) WriteAt(p []byte, at int64) (int, error) {
	w[at] = string(p)
	return len(p), nil
}

func TestHolesOfEveryFormatAreSkipped(t *testing.T) {
	const gap = 1 << 38
	for format, archive := range sparseArchives(t, gap) {
		r := NewReader(t.Context(), bytes.NewReader(archive))
		e, err := r.Next()
		got := writes{}
		must(t, err, r.Fill(got, e))
		if e.Name != "holes" || e.Size != pieces*gap || len(got) != pieces {
			t.Fatalf("%s: %s has %d bytes in %d pieces", format, e.Name, e.Size, len(got))
		}
		for i := range int64(pieces) {
			if strings.TrimRight(got[i*gap], "\x00") != "x" {
				t.Errorf("%s: piece %d is wrong", format, i)
			}
		}
		if e, err := r.Next(); err != nil || e.Name != "next" {
			t.Errorf("%s: the next file is %v, %v", format, e, err)
		}
	}
}

// archiveOf returns one file. Its records say SPARSE-----, because archive/tar drops those with SparsePrefix.
func archiveOf(t testing.TB, h tar.Header, content string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	h.Size = int64(len(content))
	must(t, w.WriteHeader(&h))
	_, err := io.WriteString(w, content)
	must(t, err, w.Close())
	return bytes.ReplaceAll(b.Bytes(), []byte("SPARSE-----"), []byte(SparsePrefix))
}

func withMap(t testing.TB, lines, data string) []byte {
	records := map[string]string{"SPARSE-----major": "1", "SPARSE-----minor": "0", "SPARSE-----realsize": "900000"}
	padded := lines + string(zeros[:paddingOf(int64(len(lines)))])
	return archiveOf(t, tar.Header{Name: "f", PAXRecords: records}, padded+data)
}

func TestMapsMayExceedThatOfArchiveTar(t *testing.T) {
	const count = 200_000
	lines := fmt.Appendln(nil, count)
	for i := range count {
		lines = fmt.Appendf(lines, "%d\n1\n", 2*i)
	}
	e, err := NewReader(t.Context(), bytes.NewReader(withMap(t, string(lines), strings.Repeat("x", count)))).Next()
	if err != nil || len(e.data) != count {
		t.Errorf("%d extents, %v", len(e.data), err)
	}
}

func TestRefusalsAreOneShortLine(t *testing.T) {
	deep := strings.Repeat("d/", 200_000) + "f"
	large := archiveOf(t, tar.Header{Name: "f", PAXRecords: map[string]string{"comment": deep}}, "")
	for _, c := range []struct {
		archive []byte
		want    string
	}{
		{archiveOf(t, tar.Header{Name: deep}, ""), "200001 levels: at most 2048"},
		{archiveOf(t, tar.Header{Name: "f", Typeflag: tar.TypeLink, Linkname: deep}, ""), "levels"},
		{archiveOf(t, tar.Header{Name: strings.Repeat("n", maxPath+1)}, ""), "bytes: at most 32768"},
		{bytes.Repeat(large[:len(large)-3*blockSize], 3), "at most 1 MiB"},
		{withMap(t, "2000001\n", ""), "too many holes"},
		{withMap(t, "2\n5\n1\n0\n1\n", "ab"), "invalid"},
		{withMap(t, "1\n900000\n1\n", "a"), "invalid"},
		{withMap(t, "1\n0\n1\n", "ab"), "invalid"},
	} {
		_, err := NewReader(t.Context(), bytes.NewReader(c.archive)).Next()
		if text := fmt.Sprint(err); !strings.Contains(text, c.want) || len(text) > 200 {
			t.Errorf("got %.300s, want %s", text, c.want)
		}
	}
}

func TestReaderEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := NewReader(ctx, bytes.NewReader(withMap(t, "0\n", ""))).Next(); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func FuzzReaderAgreesWithArchiveTar(f *testing.F) {
	for _, archive := range sparseArchives(f, 2*holeSize) {
		f.Add(archive)
	}
	f.Add(withMap(f, "2\n1\n1\n9000\n2\n", "abc"))
	f.Add(archiveOf(f, tar.Header{Name: strings.Repeat("n", 200), Format: tar.FormatGNU}, "abc"))
	f.Fuzz(func(t *testing.T, archive []byte) {
		ours := NewReader(t.Context(), bytes.NewReader(archive))
		theirs := tar.NewReader(bytes.NewReader(archive))
		for {
			parts := writes{}
			e, err := ours.Next()
			if err != nil || ours.Fill(parts, e) != nil || e.Typeflag != tar.TypeReg || e.Size > 1<<20 {
				return
			}
			got := make([]byte, e.Size)
			for at, part := range parts {
				copy(got[at:], part)
			}
			h, err := theirs.Next()
			for err == nil && h.Typeflag == tar.TypeXGlobalHeader {
				h, err = theirs.Next()
			}
			must(t, err)
			if want, err := io.ReadAll(theirs); err != nil || h.Name != e.Name || !bytes.Equal(got, want) {
				t.Fatalf("%q differs from %q: %v", e.Name, h.Name, err)
			}
		}
	})
}
