package process

import (
	"bytes"
	"fmt"
	"time"
)

// logLoss counts consecutive records that were dropped.
type logLoss struct {
	lines, bytes int64
	last         time.Time // of the last record
	why          string
}

func lossOf(records []byte, why string) logLoss {
	lost := logLoss{why: why}
	for record := range bytes.Lines(records) {
		line, _ := parseRecord(record)
		lost.lines++
		lost.bytes += int64(len(line.Data))
		lost.last = line.At
	}
	return lost
}

// then returns the sum of l and the loss after it.
func (l logLoss) then(next logLoss) logLoss {
	if next.lines == 0 {
		return l
	}
	next.lines += l.lines
	next.bytes += l.bytes
	return next
}

// notice returns an ordinary record of standard error, so that older daemons show it too.
func (l logLoss) notice() []byte {
	text := fmt.Appendf(nil, "%s%d dropped (%d bytes): %s\n", linesMissing, l.lines, l.bytes, l.why)
	return appendRecord(nil, l.last, "stderr", text)
}
