package process

import (
	"bytes"
	"io"
	"os"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
)

const (
	// maxRecord bounds the length of a line in a log file.
	maxRecord = maxLine + 64
	// seekBlock is the precision of a search in a log. Every block has whole records.
	seekBlock = 4 * maxRecord
)

// logSnapshot is the text that the files of a log had at one moment. Offsets count from the start of the oldest file.
type logSnapshot struct {
	parts []logPart // the newest first
	older []*os.File
	size  int64
}

type logPart struct {
	file *os.File
	info os.FileInfo
}

// snapshotLog opens the older files of a log. It positions newest at the end of the snapshot.
func snapshotLog(newest *os.File) (*logSnapshot, error) {
	info, err := newest.Stat()
	if err != nil {
		return nil, err
	}
	if _, err := newest.Seek(info.Size(), io.SeekStart); err != nil {
		return nil, err
	}
	s := &logSnapshot{parts: []logPart{{newest, info}}}
	for n, absent := uint32(1), 0; absent < 2; n++ { // during a rotation, one number is absent
		f, err := os.Open(olderLog(newest.Name(), n))
		if err != nil {
			absent++
			continue
		}
		absent = 0
		s.addOlder(f)
	}
	for _, p := range s.parts {
		s.size += p.info.Size()
	}
	return s, nil
}

// addOlder adds the next file. If rotations make a file appear again, those that were added after it are newer.
func (s *logSnapshot) addOlder(f *os.File) {
	s.older = append(s.older, f)
	info, err := f.Stat()
	if err != nil {
		return
	}
	if i := slices.IndexFunc(s.parts, func(p logPart) bool { return os.SameFile(p.info, info) }); i >= 0 {
		s.parts = s.parts[:i+1]
		return
	}
	s.parts = append(s.parts, logPart{f, info})
}

// close leaves the newest file open.
func (s *logSnapshot) close() { closeAll(s.older) }

// from returns the text from an offset on.
func (s *logSnapshot) from(offset int64) io.Reader {
	var readers []io.Reader
	for _, p := range slices.Backward(s.parts) {
		size := p.info.Size()
		if offset < size {
			readers = append(readers, io.NewSectionReader(p.file, offset, size-offset))
		}
		offset = max(offset-size, 0)
	}
	return io.MultiReader(readers...)
}

// read returns at most size bytes. It ignores errors, because they only make a search less precise.
func (s *logSnapshot) read(offset, size int64) []byte {
	text := make([]byte, size)
	n, _ := io.ReadFull(s.from(offset), text)
	return text[:n]
}

// lineStart returns the offset of the first line that begins at or after an offset.
func (s *logSnapshot) lineStart(offset int64) int64 {
	if offset <= 0 {
		return 0
	}
	return offset + int64(bytes.IndexByte(s.read(offset-1, maxRecord), '\n'))
}

// startOf returns the offset of a line shortly before the first one that a query selects.
func (s *logSnapshot) startOf(q executor.LogQuery) (start int64) {
	if !q.Since.IsZero() {
		start = s.before(q.Since)
	}
	if q.TailBytes > 0 {
		start = max(start, s.lineStart(s.size-q.TailBytes))
	}
	if q.Tail <= 0 {
		return start
	}
	end := s.size
	if !q.Until.IsZero() {
		end = s.before(q.Until)
	}
	for records := 0; records < q.Tail && end > start; {
		block := s.lineStart(end - seekBlock)
		records += countRecords(s.read(block, end-block))
		end = block
	}
	return max(start, end)
}

// before returns the offset of a line shortly before a time, or 0. It is a binary search.
func (s *logSnapshot) before(t time.Time) int64 {
	low, high := int64(0), s.size
	lowTime := s.timeAt(low)
	for high-low > seekBlock {
		middle := s.lineStart((low + high) / 2)
		at := s.timeAt(middle)
		inOrder := at.After(lowTime) // otherwise the file is damaged here, or the clock was set back
		if inOrder && at.Before(t) {
			low, lowTime = middle, at
		} else {
			high = middle
		}
	}
	return low
}

// timeAt returns the time of the first record from the line at an offset on, or zero if none is near.
func (s *logSnapshot) timeAt(offset int64) time.Time {
	const near = 512 // bytes: some marks, and the head of a record
	for line := range bytes.Lines(s.read(offset, near)) {
		stamp, _, _ := bytes.Cut(line, []byte{' '})
		if at, err := time.Parse(time.RFC3339Nano, string(stamp)); err == nil {
			return at
		}
	}
	return time.Time{}
}

func countRecords(text []byte) (count int) {
	for line := range bytes.Lines(wholeRecords(text, int64(len(text)))) {
		if _, ok := parseRecord(line); ok {
			count++
		}
	}
	return count
}
