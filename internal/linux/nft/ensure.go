package nft

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// Memo stores that the tables had the desired state in an epoch of the namespace's clock. While this is valid, the
// next pass need not read them. The zero value is empty, and an outdated memo is harmless.
type Memo struct {
	clocks        *Clocks // which assigned the epoch
	cookie, epoch uint64
	digest        [32]byte // digest of the tables; zero: not computed
}

// memo returns the memo for tables that have the desired state at a generation.
func (c *Conn) memo(gen uint32, digest [32]byte) Memo {
	return Memo{c.clocks, c.cookie, c.clocks.seen(c.cookie, gen), digest}
}

// attempts bounds the number of transactions if other programs change tables at the same time.
const attempts = 8

// Ensure changes tables to the desired state and returns the number of changes. It uses one transaction if it fits
// into the socket's buffer. It adds the changes to the plan of the context. If the plan is dry, it changes nothing.
// Unexpected objects in our tables are removed. Other tables are not read.
func (c *Conn) Ensure(ctx context.Context, memo *Memo, tables ...Table) (changes int, err error) {
	sum, p := digest(tables), plan.From(ctx)
	for range attempts {
		var gen uint32
		if gen, err = c.Generation(); err != nil {
			return 0, err
		}
		if c.cookie != 0 && *memo == c.memo(gen, sum) && !p.IsDry() {
			return 0, nil
		}
		var list []unit
		var words []change
		list, words, changes, err = c.plan(tables)
		if err != nil {
			return 0, err
		}
		var now uint32
		if now, err = c.Generation(); err != nil {
			return 0, err
		}
		if now != gen { // the tables were changed while they were read
			err = errMoved
			continue
		}
		if p.IsDry() {
			tell(p, words)
			return changes, nil
		}
		now, err = c.commit(gen, list)
		switch {
		case errors.Is(err, errMoved):
			continue
		case err != nil:
			return 0, fmt.Errorf("cannot change table %s: %w", tables[0].Name, err)
		}
		c.clocks.stepped(c.cookie, gen, now)
		*memo = c.memo(now, sum)
		tell(p, words)
		return changes, nil
	}
	return 0, fmt.Errorf("cannot change table %s: %w", tables[0].Name, err)
}

// Change updates tables without reading them, if memo says that they are in place. Parts that stay the same may be
// missing in both was and is. If another program has changed anything in the namespace, Change does nothing and
// returns false. Then Ensure must be called. The same holds for a dry plan, which trusts no memo.
func (c *Conn) Change(ctx context.Context, memo *Memo, was, is []Table) (changes int, ok bool, err error) {
	if plan.From(ctx).IsDry() {
		return 0, false, nil
	}
	gen, err := c.Generation()
	if err != nil {
		return 0, false, err
	}
	if c.cookie == 0 || *memo != c.memo(gen, memo.digest) {
		return 0, false, nil
	}
	var list []unit
	var words []change
	for i := range is {
		steps, n := Diff(&was[i], is[i])
		if n == 0 {
			continue
		}
		changes += n
		words = append(words, describe(is[i], steps)...)
		for _, u := range units(is[i], steps) {
			if len(u) > 0 {
				list = append(list, u)
			}
		}
	}
	if changes == 0 {
		return 0, true, nil
	}
	now, err := c.commit(gen, list)
	if err != nil { // after any error, the tables must be read again
		*memo = Memo{}
		return 0, false, nil
	}
	c.clocks.stepped(c.cookie, gen, now)
	*memo = c.memo(now, [32]byte{})
	tell(plan.From(ctx), words)
	return changes, true, nil
}

// Verify is Ensure for the whole tables, after Change has applied a part of them. If it has to change anything although
// no other program has, that part was wrong, and it blames the cache in the plan.
func (c *Conn) Verify(ctx context.Context, memo *Memo, tables ...Table) (changes int, err error) {
	epoch := memo.epoch
	changes, err = c.Ensure(ctx, memo, tables...)
	if changes > 0 && memo.epoch == epoch {
		plan.From(ctx).BlameCache()
	}
	return changes, err
}

func (c *Conn) plan(tables []Table) (list []unit, words []change, changes int, err error) {
	for _, t := range tables {
		have, err := c.Observe(t.Family, t.Name)
		if err != nil {
			return nil, nil, 0, err
		}
		steps, n := Diff(have, t)
		words = append(words, describe(t, steps)...)
		changes += n
		for _, u := range units(t, steps) {
			if len(u) > 0 {
				list = append(list, u)
			}
		}
	}
	return list, words, changes, nil
}

// Remove deletes the tables with these names, if they exist.
func (c *Conn) Remove(family Family, names ...string) error {
	for _, name := range names {
		// NEWTABLE first, so that the deletion of a missing table succeeds.
		t := Table{Family: family, Name: name}
		u := units(t, []step{{kind: addTable}, {kind: delTable}})
		err := errMoved
		for try := 0; try < attempts && errors.Is(err, errMoved); try++ {
			gen, gerr := c.Generation()
			if gerr != nil {
				return gerr
			}
			_, err = c.commit(gen, u)
		}
		lacksFamily := errors.Is(err, unix.EOPNOTSUPP) // then there is no such table
		if err != nil && !lacksFamily {
			return fmt.Errorf("cannot remove table %s %s: %w", family, name, err)
		}
	}
	return nil
}

// Untouched reports whether no table of the namespace has been changed since the last call with the memo, except by
// users of the same clocks.
func (c *Conn) Untouched(memo *Memo) (bool, error) {
	gen, err := c.Generation()
	if err != nil {
		return false, err
	}
	was := *memo
	*memo = c.memo(gen, [32]byte{})
	return c.cookie != 0 && was == *memo, nil
}
