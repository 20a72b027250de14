// Package panics keeps a bug in code that only reads from ending the process. Contain turns a panic into an error.
// Catch and the groups carry a panic to the goroutine that waits for the work, where it is still fatal unless that
// goroutine runs in Contain.
package panics

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// Message is the message of the log record for a contained panic.
const Message = "recovered from a panic"

// count belongs to the process, which each of these panics would have ended.
var count atomic.Uint64

// Count returns the number of panics that this process has reported.
func Count() uint64 { return count.Load() }

// Panic is a panic that was caught. The methods Raise and Report do nothing for nil.
type Panic struct {
	Value    any
	stack    []byte // of the goroutine in which it began
	reported sync.Once
}

// String includes the stack, so that the runtime prints it if the panic ends the process after all.
func (p *Panic) String() string { return fmt.Sprintf("%v\n\n%s", p.Value, p.stack) }

// Catch calls fn and returns its panic, or nil. The caller must raise or report it.
func Catch(fn func()) (p *Panic) {
	defer func() {
		switch value := recover().(type) {
		case nil:
		case *Panic:
			p = value
		default:
			p = &Panic{Value: value, stack: debug.Stack()}
		}
	}()
	fn()
	return nil
}

// Raise continues the panic in the calling goroutine.
func (p *Panic) Raise() {
	if p != nil {
		panic(p)
	}
}

// Report logs and counts the panic, and returns it as an error. what names the work. A nil log is slog's default.
func (p *Panic) Report(log *slog.Logger, what string) error {
	if p == nil {
		return nil
	}
	if log == nil {
		log = slog.Default()
	}
	p.reported.Do(func() { // several callers may have waited for the same work
		count.Add(1)
		log.Error(Message, "in", what, "panic", fmt.Sprint(p.Value), "stack", string(p.stack))
	})
	return fmt.Errorf("internal error in %s: %v; please report it with the stack in the daemon's log", what, p.Value)
}

// Contain returns the error of fn, or reports its panic. fn must only read, and release its locks by defer.
func Contain(log *slog.Logger, what string, fn func() error) (err error) {
	if p := Catch(func() { err = fn() }); p != nil {
		return p.Report(log, what)
	}
	return err
}

// Value is Contain for a function with a result.
func Value[T any](log *slog.Logger, what string, fn func() (T, error)) (result T, err error) {
	err = Contain(log, what, func() (err error) {
		result, err = fn()
		return err
	})
	return result, err
}

// Collect is Contain for one round of a collector, which has no caller to tell.
func Collect(log *slog.Logger, what string, fn func()) { _ = Catch(fn).Report(log, what) }
