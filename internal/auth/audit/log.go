// Package audit keeps a log of what users do, in a file or in syslog. Each record is one line of JSON.
//
// No call waits for the log, because users need the cluster's commands most when a disk is full. Records that cannot be
// written stay in memory. If there are too many, the log later says how many are missing.
package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

const (
	maxWaiting = 16 << 20              // bytes of records in memory
	writePause = 50 * time.Millisecond // between two writes, so that many records share an fsync
	retryPause = time.Second
)

// Record is a line of the log. Fields that `swarmnet events --format json` has mean the same here.
type Record struct {
	Time   time.Time
	Node   string // the writer
	Record string // call, change or gap

	Actor string `json:",omitempty"`
	From  string `json:",omitempty"`
	Via   string `json:",omitempty"`
	Cert  string `json:",omitempty"`
	Scope string `json:",omitempty"` // of a certificate for stacks, as its flags

	Method  string            `json:",omitempty"`
	Request map[string]string `json:",omitempty"`
	Result  string            `json:",omitempty"`

	Revision uint64   `json:",omitempty"`
	Type     string   `json:",omitempty"`
	Action   string   `json:",omitempty"`
	ID       string   `json:",omitempty"`
	Name     string   `json:",omitempty"`
	Changes  []Change `json:",omitempty"`

	Detail string `json:",omitempty"`
}

// Change is a setting with its old and its new value.
type Change struct{ Field, Old, New string }

// Gap returns a record that tells of missing records.
func Gap(format string, args ...any) Record {
	return Record{Time: time.Now(), Record: "gap", Detail: fmt.Sprintf(format, args...)}
}

// Config configures a Log.
type Config struct {
	Target       string // an absolute path, or "syslog"
	Node         string
	PositionFile string // keeps the Position
	Logger       *slog.Logger
}

// Log is an open audit log. Its methods are safe for concurrent use.
type Log struct {
	cfg             Config
	write           writeFunc
	wake, stop, end chan struct{}

	mu       sync.Mutex
	waiting  []byte // lines that are not written yet
	dropped  int    // records for which waiting had no room
	refusals refusalLimit
	position Position // of the records so far, written or not
	err      error    // of the last write

	saved Position // in the file; only the writer uses it
}

// Open checks the target and starts the writer.
func Open(cfg Config) (*Log, error) {
	write, err := openTarget(cfg.Target)
	if err != nil {
		return nil, err
	}
	return start(cfg, write), nil
}

func start(cfg Config, write writeFunc) *Log {
	p := loadPosition(cfg.PositionFile)
	l := &Log{
		cfg: cfg, write: write, position: p, saved: p,
		wake: make(chan struct{}, 1), stop: make(chan struct{}), end: make(chan struct{}),
	}
	go l.run()
	return l
}

// Close writes the remaining records if it can, and ends the writer.
func (l *Log) Close() {
	close(l.stop)
	<-l.end
}

// Err returns the reason why the log cannot be written at present, or nil.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// Add appends a record. It does not block.
func (l *Log) Add(r Record) {
	line := l.encode(r)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) >= maxWaiting {
		l.dropped++
		return
	}
	l.waiting = append(l.waiting, line...)
	l.wakeWriter()
}

func (l *Log) encode(r Record) []byte {
	r.Time, r.Node = r.Time.UTC(), l.cfg.Node
	line, _ := json.Marshal(r) // it has only texts, numbers and a time of a clock
	return append(line, '\n')
}

func (l *Log) wakeWriter() { wake.Up(l.wake) }

func (l *Log) run() {
	defer close(l.end)
	for {
		select {
		case <-l.stop:
			l.flushLast()
			return
		case <-l.wake:
		}
		pause := writePause
		if l.flush(false) != nil {
			pause = retryPause
		}
		select {
		case <-l.stop:
		case <-time.After(pause):
		}
	}
}

func (l *Log) flushLast() {
	err := l.flush(true)
	if err == nil {
		err = l.flush(true) // the first one may have added gaps
	}
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.cfg.Logger.Error("records of the audit log are lost, because the daemon stops",
			"records", bytes.Count(l.waiting, []byte{'\n'})+l.dropped, "err", err)
	}
}

// flush writes the waiting records, and then their position.
func (l *Log) flush(last bool) (err error) {
	l.mu.Lock()
	lines, position, complete := l.waiting, l.position, l.dropped == 0
	l.mu.Unlock()
	n := 0
	if len(lines) > 0 {
		n, err = l.write(lines)
	}
	if err == nil && complete && position != l.saved && position.save(l.cfg.PositionFile) == nil {
		l.saved = position // an outdated file only leads to repeated records
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err != nil && l.err == nil:
		l.cfg.Logger.Error("cannot write the audit log: its records wait in memory", "err", err)
	case err == nil && l.err != nil:
		l.cfg.Logger.Info("the audit log is written again")
	}
	if n > 0 {
		l.waiting = append([]byte(nil), l.waiting[n:]...)
	}
	l.err = err
	if err == nil {
		l.addGaps(last)
	}
	if len(l.waiting) > 0 || l.refusals.omitted > 0 {
		l.wakeWriter()
	}
	return err
}

// addGaps records the numbers of records that were left out. The caller holds mu.
func (l *Log) addGaps(last bool) {
	add := func(count *int, format string) {
		if *count > 0 {
			l.waiting = append(l.waiting, l.encode(Gap(format, *count))...)
			*count = 0
		}
	}
	add(&l.dropped, "%d records are missing, because the log could not be written")
	if last || time.Since(l.refusals.since) >= refusalPeriod {
		add(&l.refusals.omitted, "%d further calls were refused")
	}
}
