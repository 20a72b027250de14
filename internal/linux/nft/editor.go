package nft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// Editor changes RawTables, and receives the changes of all other programs. Its transactions expect no generation, so a
// program that changes its own tables all the time cannot starve it. It is safe for concurrent use.
type Editor struct {
	ns     *netns.Handle
	turn   *sync.Mutex // of the Clocks; it also guards conn
	clocks *Clocks
	conn   *Conn // nil after an error, which may leave unread replies
	events *eventSocket
}

// OpenEditor returns an Editor for the namespace at path. An empty path means the caller's own.
func OpenEditor(path string, clocks *Clocks) (*Editor, error) {
	ns, err := netns.OpenOrCurrent(path)
	if err != nil {
		return nil, err
	}
	id, err := ns.ID()
	if err != nil {
		return nil, errors.Join(err, ns.Close())
	}
	events, err := openEventSocket(ns)
	if err != nil {
		return nil, errors.Join(err, ns.Close())
	}
	return &Editor{ns: ns, turn: clocks.turn(id), clocks: clocks, events: events}, nil
}

// Namespace returns the Editor's namespace, which stays open until Close.
func (e *Editor) Namespace() *netns.Handle { return e.ns }

// Close releases the sockets and the namespace. The Editor must no longer be in use.
func (e *Editor) Close() error {
	if e.conn != nil {
		e.conn.Close()
	}
	go e.events.conn.Close() // see Conn.Close
	return e.ns.Close()
}

// Events calls fn for each change that another program has made since the last call, in their order. It does not wait,
// and has every change whose transaction has ended. If isComplete is false, some were lost.
func (e *Editor) Events(fn func(Event)) (isComplete bool, err error) { return e.events.drain(fn) }

// Declare creates the table and its lists, so that they can be filled before Install. It returns the names of the new
// lists.
func (e *Editor) Declare(ctx context.Context, t RawTable) (newLists []string, err error) {
	have, err := e.inventory(RawTable{TableID: t.TableID})
	if err != nil {
		return nil, err
	}
	list, newLists := t.declarations(have)
	_, err = e.apply(ctx, t.TableID, list)
	return newLists, err
}

// Install gives a table the contents of t, and reports whether that has changed it. It builds new chains beside the old
// ones. One transaction then swaps the base chains, so a packet never meets half a change. The table is added to the plan
// of the context.
func (e *Editor) Install(ctx context.Context, t RawTable) (changed bool, err error) {
	have, err := e.inventory(t)
	if err != nil {
		return false, err
	}
	declarations, _ := t.declarations(have)
	return e.apply(ctx, t.TableID, slices.Concat(declarations, t.additions(have), []unit{t.switchover(have)}, t.removals(have)))
}

func (e *Editor) inventory(t RawTable) (inventory, error) {
	reader, err := OpenReader(e.ns)
	if err != nil {
		return inventory{}, err
	}
	defer reader.Close()
	have, err := reader.takeInventory(t)
	if err != nil {
		return have, fmt.Errorf("cannot read table %s: %w", t.TableID, err)
	}
	return have, nil
}

func (e *Editor) apply(ctx context.Context, id TableID, list []unit) (changed bool, err error) {
	list = slices.DeleteFunc(list, func(u unit) bool { return len(u) == 0 })
	if len(list) == 0 {
		return false, nil
	}
	p := plan.From(ctx)
	if !p.IsDry() {
		err = e.commit(list)
	}
	if err == nil {
		p.Add("table %s", id)
	}
	return !p.IsDry(), err
}

// Prune deletes the tables whose names begin with prefix, except for some. It adds them to the plan of the context.
func (e *Editor) Prune(ctx context.Context, prefix string, keep []TableID) (changed bool, err error) {
	reader, err := Open(e.ns)
	if err != nil {
		return false, err
	}
	defer reader.Close()
	tables, err := reader.Tables()
	p := plan.From(ctx)
	var deletions unit
	for id := range tables {
		if strings.HasPrefix(id.Name, prefix) && !slices.Contains(keep, id) {
			p.Remove("table %s", id)
			// NEWTABLE first, because another program may have been faster.
			deletions = append(deletions, id.message(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE), id.message(unix.NFT_MSG_DELTABLE, 0))
		}
	}
	if len(deletions) == 0 || p.IsDry() {
		return false, err
	}
	return true, e.commit([]unit{deletions})
}

// ChangeElements deletes and then adds batches of elements of a list. It needs several transactions only if they exceed
// the socket's buffer, and splits no batch. An element that is already absent or present is no error.
func (e *Editor) ChangeElements(t TableID, list string, deleted, added [][][]byte) error {
	var units []unit
	for _, batch := range deleted { // it is added first, because it may have expired
		units = append(units, append(elementMessages(t, list, unix.NFT_MSG_NEWSETELEM, batch),
			elementMessages(t, list, unix.NFT_MSG_DELSETELEM, batch)...))
	}
	for _, batch := range added {
		units = append(units, elementMessages(t, list, unix.NFT_MSG_NEWSETELEM, batch))
	}
	return e.commit(units)
}

// commit applies units in as few transactions as possible. Other users of the Clocks get their turn between those.
func (e *Editor) commit(list []unit) (err error) {
	for len(list) > 0 && err == nil {
		e.turn.Lock()
		list, err = e.transact(list)
		if err != nil && e.conn != nil {
			e.conn.Close()
			e.conn = nil
		}
		e.turn.Unlock()
	}
	return err
}

// transact applies the units that fit into a transaction, and returns the others.
func (e *Editor) transact(list []unit) (rest []unit, err error) {
	if e.conn == nil {
		e.conn, err = OpenWith(e.ns, e.clocks)
		if err != nil {
			return nil, err
		}
		if err := e.events.ignore(e.conn); err != nil {
			return nil, err
		}
	}
	before, err := e.conn.Generation()
	if err != nil {
		return nil, err
	}
	n := e.conn.unitsThatFit(list)
	if err := e.conn.transact(anyGeneration, list[:n]); err != nil {
		return nil, err
	}
	after, err := e.conn.Generation()
	if after == before+1 {
		e.clocks.stepped(e.conn.cookie, before, after)
	}
	return list[n:], err
}
