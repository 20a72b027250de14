package volumetar

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

// Pack writes a directory as an archive.
func Pack(ctx context.Context, w io.Writer, dir string) error {
	return PackVolume(ctx, w, dir, Origin{})
}

// PackVolume is Pack for the directory of a volume.
func PackVolume(ctx context.Context, w io.Writer, dir string, origin Origin) error {
	return pack(w, origin, func(visit visitor) error { return walk(ctx, dir, untar.PortableXattr, visit) })
}

// PackPath is Pack for a path that may also lead to a single file, which the archive then has under the path's last
// element.
func PackPath(ctx context.Context, w io.Writer, path string) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return Pack(ctx, w, path)
	}
	file, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	return pack(w, Origin{}, func(visit visitor) error {
		return newWalker(ctx, untar.PortableXattr, visit).entry(file, "./"+filepath.Base(path))
	})
}

func pack(w io.Writer, origin Origin, files func(visitor) error) error {
	out := &sparseWriter{Writer: w, alias: rand.Text()[:len(untar.SparsePrefix)]}
	tw, buf := tar.NewWriter(out), make([]byte, 16<<10)
	err := files(func(h *tar.Header, f *os.File) error {
		origin.addTo(h)
		data, err := extents(f, h.Size)
		if err != nil {
			return err
		}
		data = fitMap(data)
		if h.Size > 0 && !slices.Equal(data, []untar.Extent{{Length: h.Size}}) {
			err = out.writeHeader(tw, h, data)
		} else {
			err = tw.WriteHeader(h)
		}
		for ; err == nil && len(data) > 0; data = data[1:] {
			var n int64
			n, err = io.CopyBuffer(tw, io.NewSectionReader(f, data[0].Offset, data[0].Length), buf)
			if err == nil && n < data[0].Length {
				err = fmt.Errorf("%.200q has shrunk while it was read", h.Name)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	return tw.Close()
}

const (
	// portableExtents keeps the map of a sparse file below the 1 MiB that archive/tar reads, and so older nodes.
	portableExtents = 20000
	// maxGrowth is the factor by which a file's data may grow in the archive for the sake of such a map.
	maxGrowth = 64
)

// fitMap returns the extents that an archive stores of a file.
func fitMap(data []untar.Extent) []untar.Extent {
	portable := coarsen(slices.Clone(data), portableExtents)
	if lengthOf(portable)/maxGrowth <= lengthOf(data) {
		return portable
	}
	return coarsen(data, untar.MaxExtents-1) // one more marks the end of the file
}

func lengthOf(data []untar.Extent) (length int64) {
	for _, e := range data {
		length += e.Length
	}
	return length
}

// coarsen joins the extents around the smallest holes until there are few enough. Unpack finds those holes again.
func coarsen(data []untar.Extent, limit int) []untar.Extent {
	for gap := int64(blockSize); len(data) > limit; gap *= 2 {
		joined, spare := data[:1], len(data)-limit
		for _, e := range data[1:] {
			if last := &joined[len(joined)-1]; spare > 0 && e.Offset-last.Offset-last.Length <= gap {
				last.Length = e.Offset + e.Length - last.Offset
				spare--
			} else {
				joined = append(joined, e)
			}
		}
		data = joined
	}
	return data
}

// sparseWriter writes the headers of sparse files, in GNU's format 1.0. archive/tar reads these, but drops their
// records when it writes (go.dev/issue/22735). So they pass through it under an alias of the same length.
type sparseWriter struct {
	io.Writer
	alias    string
	inHeader bool
}

func (w *sparseWriter) Write(p []byte) (int, error) {
	if w.inHeader {
		p = bytes.ReplaceAll(p, []byte(w.alias), []byte(untar.SparsePrefix))
	}
	return w.Writer.Write(p)
}

// writeHeader writes all of a sparse file that precedes its data.
func (w *sparseWriter) writeHeader(tw *tar.Writer, h *tar.Header, data []untar.Extent) error {
	for key, value := range map[string]any{"major": 1, "minor": 0, "name": h.Name, "realsize": h.Size} {
		h.PAXRecords[w.alias+key] = fmt.Sprint(value)
	}
	table, stored := fmt.Appendf(nil, "%d\n", len(data)+1), int64(0)
	for _, e := range append(data, untar.Extent{Offset: h.Size}) {
		table = fmt.Appendf(table, "%d\n%d\n", e.Offset, e.Length)
		stored += e.Length
	}
	table = append(table, make([]byte, -len(table)&511)...)
	h.Name, h.Size = "./GNUSparseFile.0", stored+int64(len(table)) // for programs that do not know the format
	w.inHeader = true
	err := tw.WriteHeader(h)
	w.inHeader = false
	if err == nil {
		_, err = tw.Write(table)
	}
	return err
}
