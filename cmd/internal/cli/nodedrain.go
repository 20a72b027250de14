package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet/client/ops"
)

// showDrain prints what a drain would do.
func (a *app) showDrain(d ops.Drain) error {
	for _, m := range d.Moves {
		fmt.Fprintln(a.stdout, printable(m.GetSlot()+": "+m.GetFrom()+" -> "+cmp.Or(m.GetTo(), "no node")))
	}
	if len(d.Moves) == 0 {
		fmt.Fprintln(a.stderr, "no task needs to move")
	}
	for _, note := range d.Notes {
		a.note(note)
	}
	if d.Interrupted != nil {
		a.note("briefly down, with one replica and without --update-order start-first: " +
			strings.Join(d.Interrupted, ", "))
	}
	return nil
}

// followDrain prints the notes of a drain that has begun. If wait is set, it shows the progress until the end.
func (a *app) followDrain(ctx context.Context, d ops.Drain, wait bool) error {
	for _, note := range d.Notes {
		a.note(note)
	}
	if !wait {
		return nil
	}
	p := progress{w: a.stderr, live: isTerminal(a.stderr)}
	err := a.ops().WaitForDrain(ctx, d, ops.Waiting{Show: p.show, End: p.end, Note: a.note})
	if err != nil && p.live && p.last != "" {
		p.end(p.last)
	}
	return err
}
