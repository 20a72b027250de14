package volumetar

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

// A listing has such a line for each fileSum, in the order of walk. So two nodes compare their files as they read them,
// and neither keeps a list.
const lineFormat = "%q %d %x %x %x"

func (f fileSum) line() string {
	return fmt.Sprintf(lineFormat, f.name, f.size, f.content, f.inode, f.xattrs)
}

// List is like Sum, and also writes the listing that Compare needs.
func List(ctx context.Context, w *bufio.Writer, dir string) ([]byte, error) {
	// The other node reads its next file only when it has the line of the previous one.
	const flushAfter = 4 << 20
	untilFlush := int64(0)
	sum, err := sumFiles(ctx, dir, untar.PortableXattr, func(f fileSum) error {
		_, err := fmt.Fprintln(w, f.line())
		untilFlush -= f.size
		if err != nil || untilFlush > 0 {
			return err
		}
		untilFlush = flushAfter
		return w.Flush()
	})
	if err != nil {
		return sum, err
	}
	return sum, w.Flush()
}

// Compare is like Sum, but fails at the first file that differs from the listing of the directory's source.
func Compare(ctx context.Context, dir string, listing io.Reader) ([]byte, error) {
	lines := bufio.NewScanner(listing)
	lines.Buffer(nil, untar.MaxHeader)
	sum, err := sumFiles(ctx, dir, untar.PortableXattr, func(copied fileSum) error {
		if !lines.Scan() {
			return cmp.Or(lines.Err(), differs(copied.name, "is not in the source"))
		}
		if lines.Text() != copied.line() {
			return cmp.Or(lines.Err(), explain(lines.Text(), &copied))
		}
		return nil
	})
	if err == nil && lines.Scan() {
		err = explain(lines.Text(), nil)
	}
	return sum, cmp.Or(err, lines.Err())
}

// explain describes how a file differs from a line of the listing. copied is nil after the last file.
func explain(line string, copied *fileSum) error {
	var source fileSum
	_, err := fmt.Sscanf(line, lineFormat, &source.name, &source.size, &source.content, &source.inode, &source.xattrs)
	switch {
	case err != nil:
		return errors.New("the source's list of files is damaged")
	case copied == nil || visitedBefore(source.name, copied.name):
		return differs(source.name, "is not in the copy")
	case source.name != copied.name:
		return differs(copied.name, "is not in the source")
	case source.size != copied.size || source.content != copied.content:
		return differs(source.name, "has other content")
	case source.inode != copied.inode:
		return differs(source.name, "has another owner, mode, type or link target")
	}
	return differs(source.name, "has other ACLs or extended attributes")
}

func visitedBefore(a, b string) bool {
	return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/")) < 0
}

func differs(name, how string) error {
	return fmt.Errorf("the copy differs from its source, which may have been changed meanwhile: %.200q %s", name, how)
}
