package process

import (
	"bufio"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// maxLine is the maximum length of a line in the log. Longer lines are split.
	maxLine = 8 << 10
	// diskPatience is the time that a workload waits for its disk, in a burst and at its end.
	diskPatience = time.Second
	// journalLinger is the time that journald has to take the last output of a workload that has ended.
	journalLinger = 10 * time.Second
)

var (
	// A batch wakes several threads, which costs far more than its lines. So the disk gets few, and a reader of the
	// files asks for the rest: see catchUp.
	diskPace = logPace{tooSlow: "the disk is too slow", gatherTime: 500 * time.Millisecond, fullPatience: diskPatience}
	// journald stamps a line when it arrives.
	journalPace = logPace{tooSlow: "journald is too slow or not running", gatherTime: 5 * time.Millisecond}
)

// logSpec tells a shim where the output of its workload goes.
type logSpec struct {
	// Dir is the directory of the log files, whose parent exists. If it is empty, they are in the task's directory.
	Dir     string `json:",omitempty"`
	Limits  model.LogLimits
	Journal bool `json:",omitempty"`
	Source  executor.Source
	// Off discards the output.
	Off bool `json:",omitempty"`
}

// logWriter turns the output of a workload into records, and queues them for the disk and for journald.
type logWriter struct {
	files     *logFiles
	toFiles   *logQueue
	journal   *journal // nil: there is no copy
	toJournal *logQueue
	off       bool

	mu     sync.Mutex
	record []byte
}

// newLogWriter must be called before the workload's mounts hide the directories. It does not write to the disk.
func newLogWriter(taskDir string, spec logSpec) (*logWriter, error) {
	files, err := openLogFiles(taskDir, spec)
	if err != nil {
		return nil, err
	}
	l := &logWriter{files: files, toFiles: newLogQueue(files, diskPace), off: spec.Off}
	if spec.Journal {
		l.journal = openJournal(spec.Source)
		l.toJournal = newLogQueue(l.journal, journalPace)
	}
	return l, nil
}

// copy copies a stream to the log until its end.
func (l *logWriter) copy(stream string, r io.Reader) {
	br := bufio.NewReaderSize(r, maxLine)
	for {
		line, err := br.ReadSlice('\n')
		if len(line) > 0 && !l.off {
			l.write(stream, line)
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return
		}
	}
}

func (l *logWriter) write(stream string, line []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.record = appendRecord(l.record[:0], time.Now(), stream, line)
	l.toFiles.add(l.record)
	if l.journal != nil {
		l.toJournal.add(l.record)
	}
}

// flush waits until a healthy disk has all output, so that a client that learns of the workload's end can read it.
func (l *logWriter) flush() {
	select {
	case <-l.toFiles.flush():
	case <-time.After(diskPatience):
	}
}

// catchUp waits until a healthy disk has the output so far.
func (l *logWriter) catchUp() {
	select {
	case <-l.toFiles.catchUp():
	case <-time.After(diskPatience):
	}
}

// stop drops all further output. l may be nil.
func (l *logWriter) stop() {
	if l == nil {
		return
	}
	l.toFiles.stop()
	if l.journal != nil {
		l.toJournal.stop()
	}
}

// close delivers the queued output, however long the disk takes. So it must follow the report of the workload's end.
// l may be nil.
func (l *logWriter) close() {
	if l == nil {
		return
	}
	l.stop()
	if l.journal != nil {
		select {
		case <-l.toJournal.flush():
		case <-time.After(journalLinger):
		}
		l.journal.close()
	}
	<-l.toFiles.flush()
	l.files.close()
}
