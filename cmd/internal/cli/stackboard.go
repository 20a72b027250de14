package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"golang.org/x/term"

	"github.com/swarmnet/swarmnet/client/docker/stack"
)

// board shows the progress of many services. On a terminal, each one that is not done has a line at the bottom, which
// is overwritten. Otherwise each status is a new line.
type board struct {
	out, errs     io.Writer
	live          bool
	width, height int
	warnings      *onceFilter

	mu      sync.Mutex
	status  map[string]string // by service
	drawn   int               // lines at the bottom
	changes int
}

func (a *app) newBoard(quiet bool) *board {
	b := &board{out: a.stdout, errs: a.stderr, warnings: &a.stackWarnings, status: map[string]string{}}
	if quiet {
		b.out = io.Discard
	}
	b.live = isTerminal(b.out)
	if b.live {
		width, height, _ := term.GetSize(int(b.out.(*os.File).Fd()))
		b.width, b.height = max(cmp.Or(width, 80), 10), max(cmp.Or(height, 24), 4)
	}
	return b
}

// update calls change with the bottom lines erased, and then draws them again.
func (b *board) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.drawn > 0 {
		fmt.Fprintf(b.out, "\033[%dA\r\033[J", b.drawn)
	}
	change()
	if !b.live {
		return
	}
	var lines []string
	for i, name := range sortedKeys(b.status) {
		if i == b.height-2 { // a line that has scrolled away cannot be overwritten
			lines = append(lines, fmt.Sprintf("%d more\n", len(b.status)-i))
			break
		}
		lines = append(lines, truncate(printable(name+": "+b.status[name]), b.width-1, false)+"\n")
	}
	b.drawn = len(lines)
	fmt.Fprint(b.out, strings.Join(lines, ""))
}

func (b *board) line(text string) { b.update(func() { fmt.Fprintln(b.out, printable(text)) }) }
func (b *board) note(text string) { b.remark("note: " + text) }
func (b *board) warn(text string) { b.remark("warning: " + text) }

// remark prints a line once. The managers return one that concerns several services for each of them.
func (b *board) remark(line string) {
	if b.warnings.isFirst(line) {
		b.update(func() { fmt.Fprintln(b.errs, printable(line)) })
	}
}

// onceFilter remembers texts. Several goroutines may use it.
type onceFilter struct{ seen sync.Map }

func (f *onceFilter) isFirst(text string) bool {
	_, seen := f.seen.LoadOrStore(text, true)
	return !seen
}

func (b *board) begin(c stack.Change) {
	b.update(func() {
		b.changes++
		fmt.Fprintln(b.out, title(strings.TrimSuffix(string(c.Action), "e"))+"ing", c.Kind, printable(c.Name))
	})
}

func (b *board) show(service, status string) {
	b.mu.Lock()
	same := b.status[service] == status
	b.mu.Unlock()
	if same {
		return
	}
	b.update(func() {
		b.status[service] = status
		if !b.live {
			fmt.Fprintln(b.out, printable(service+": "+status))
		}
	})
}

func (b *board) end(service, status string) {
	b.update(func() {
		delete(b.status, service)
		if status != "" {
			fmt.Fprintln(b.out, printable(service+": "+status))
		}
	})
}
