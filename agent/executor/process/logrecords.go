package process

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
)

// Two marks in a log let its readers notice missing records. Older readers skip them, like any line that is no record.
const (
	// markAfter is followed by the time of the previous record, if that is in another file or could not be written.
	markAfter = "#after "
	// markContinued ends a file that has a successor.
	markContinued = "#continued\n"
)

// linesMissing begins each line of standard error that stands for missing records.
const linesMissing = "swarmnet: lines are missing here: "

// gapNotice stands for records whose number is not known.
const gapNotice = linesMissing + "the log was rotated before they were read, or its disk was full\n"

func appendMarkAfter(b []byte, previous time.Time) []byte {
	return append(previous.AppendFormat(append(b, markAfter...), time.RFC3339Nano), '\n')
}

// logReader reads the files of a log in their order.
type logReader struct {
	buf       *bufio.Reader
	last      time.Time // of the last record
	continued bool      // the last line was markContinued
}

// drain passes the records up to the end of r to sink. r ends with file, which is left after its last whole record.
func (lr *logReader) drain(r io.Reader, file *os.File, sink logSink) error {
	partial, err := lr.read(r, sink)
	_, _ = file.Seek(-int64(partial), io.SeekCurrent) // a read can see a part of a write
	return err
}

// read passes the records up to the end of r to sink. It returns the length of an incomplete last line.
func (lr *logReader) read(r io.Reader, sink logSink) (partial int, _ error) {
	if lr.buf == nil {
		lr.buf = bufio.NewReaderSize(nil, 2*maxLine)
	}
	for lr.buf.Reset(r); ; {
		line, err := lr.buf.ReadSlice('\n')
		if errors.Is(err, io.EOF) {
			return len(line), nil
		} else if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return 0, err
		}
		lr.continued = string(line) == markContinued
		l, ok := parseRecord(line)
		if text, marked := bytes.CutPrefix(line, []byte(markAfter)); marked {
			at, err := time.Parse(time.RFC3339Nano+"\n", string(text))
			l, ok = gap(at), err == nil && !at.Equal(lr.last)
		}
		if !ok {
			continue
		}
		lr.last = l.At
		if err := sink(l); err != nil {
			return 0, err
		}
	}
}

// gap returns the notice for missing records. It has the time of the last of them, so a query that resumes after that
// record does not get it.
func gap(at time.Time) executor.Line {
	return executor.Line{At: at, Stderr: true, Data: []byte(gapNotice)}
}

// appendRecord appends a line in the format of the Kubernetes CRI: "TIME STREAM TAG TEXT". The tag is F for a complete
// line, and P if the line continues.
func appendRecord(b []byte, at time.Time, stream string, line []byte) []byte {
	text, complete := bytes.CutSuffix(line, []byte{'\n'})
	tag := " P "
	if complete {
		tag = " F "
	}
	b = append(at.UTC().AppendFormat(b, time.RFC3339Nano), ' ')
	b = append(append(b, stream...), tag...)
	return append(append(b, text...), '\n')
}

// wholeRecords returns as many of the first records as fit into size bytes.
func wholeRecords(records []byte, size int64) []byte {
	records = records[:min(max(size, 0), int64(len(records)))]
	return records[:bytes.LastIndexByte(records, '\n')+1]
}

// parseRecord parses "TIME STREAM TAG TEXT\n". The text of a complete line keeps its newline.
func parseRecord(line []byte) (l executor.Line, ok bool) {
	f := bytes.SplitN(line, []byte{' '}, 4)
	if len(f) != 4 {
		return l, false
	}
	at, err := time.Parse(time.RFC3339Nano, string(f[0]))
	if err != nil {
		return l, false
	}
	l = executor.Line{At: at, Stderr: string(f[1]) == "stderr", Data: f[3]}
	if string(f[2]) == "P" {
		l.Data = l.Data[:len(l.Data)-1]
	}
	return l, true
}
