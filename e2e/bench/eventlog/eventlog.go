// Package eventlog records what the tasks and clients of one service observe. All of them run on one machine and append
// to one file, so their times come from one clock.
package eventlog

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"
)

// WatchFile lies beside the logs. It names the service that the clients resolve, or is empty.
const WatchFile = "watch"

// Kind is the kind of an event.
type Kind string

// The kinds of events.
const (
	Listening Kind = "listening" // a task has opened its port
	Resolved  Kind = "resolved"  // a client's answer has gained a task
	Reached   Kind = "reached"   // a client has connected to a task that it has resolved
	Dropped   Kind = "dropped"   // a client's answer has lost a task
)

// Event is an observation on a node about the task with an address.
type Event struct {
	At         time.Time
	Kind       Kind
	Node, Addr string
}

// Append adds an event that happens now to the log at path.
func Append(path string, kind Kind, node, addr string) error {
	at := time.Now()
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, at.UnixMicro(), kind, node, addr)
	return errors.Join(err, f.Close())
}

// Log has events in the order in which they were appended.
type Log []Event

// Read returns the log at path. A missing file is an empty log.
func Read(path string) (Log, error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var log Log
	for line := range strings.Lines(string(text)) {
		if !strings.HasSuffix(line, "\n") {
			break // it is being written
		}
		var e Event
		var micros int64
		if _, err := fmt.Sscan(line, &micros, &e.Kind, &e.Node, &e.Addr); err != nil {
			return nil, fmt.Errorf("%s: %q: %w", path, line, err)
		}
		e.At = time.UnixMicro(micros)
		log = append(log, e)
	}
	return log, nil
}
