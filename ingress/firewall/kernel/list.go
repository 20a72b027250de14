package kernel

import (
	"errors"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// listSource is another program's set, whose elements a list copies.
type listSource interface {
	// read returns the elements, sorted. The error is fs.ErrNotExist if the set is gone, or now is of another kind.
	read(ns *netns.Handle) ([]element, error)
	// isPolled reports whether the elements can change without a kernel event. read then leaves out their timeouts, which
	// can be renewed in the same way.
	isPolled() bool
	// needsPoll reports whether a polled set should be read now.
	needsPoll(ns *netns.Handle, last reading) bool
}

// reading tells when something was read, and how long that took.
type reading struct {
	at   time.Time
	took time.Duration
}

// A firewall can be large. So polling takes only a hundredth of a core, unless that would exceed maxPollGap.
const (
	pollShare  = 100
	maxPollGap = 50 * time.Second
)

// hasRested reports whether another reading now would take at most one part in share of the time.
func (r reading) hasRested(share time.Duration) bool {
	return time.Since(r.at) >= min(share*r.took, maxPollGap)
}

// nftSource is a set of nftables.
type nftSource struct {
	id        setID
	flags     setFlags
	isDynamic bool // rules may change it
}

func (s nftSource) isPolled() bool { return s.isDynamic }

func (s nftSource) needsPoll(_ *netns.Handle, last reading) bool { return last.hasRested(pollShare) }

func (s nftSource) read(ns *netns.Handle) ([]element, error) {
	conn, err := nft.OpenReader(ns)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	elems, err := readElements(conn, s.id, s.flags)
	if s.isDynamic {
		for i := range elems {
			elems[i].left = 0
		}
	}
	return elems, err
}

// list is a set of the gate that follows the elements of its source. It outlasts changes of the rules, and a change of
// its source costs only the elements that have changed.
type list struct {
	id     setID
	flags  setFlags
	source listSource
	// isFilled is set once rules may use the set. It belongs to the passes of the gate.
	isFilled bool

	// mu guards what passes of the gate share with update. Nobody holds it for long.
	mu      sync.Mutex
	pending []elementChange
	isStale bool  // events were lost, so the set must be compared with its source
	err     error // of the last update

	updating sync.Mutex // held during update; it guards the other fields
	polled   []element  // the result of the last poll
	lastRead reading
	expiries []int64 // the Unix times by which elements will have expired, sorted
}

// elementChange has elements that were added or deleted in a row, as the kernel lists them.
type elementChange struct {
	elems   []element
	deleted bool
}

func newList(id setID, flags setFlags, source listSource) *list {
	return &list{id: id, flags: flags, source: source, isStale: true}
}

// note queues an event of the source.
func (l *list) note(e nft.Event) {
	if e.Elements == nil { // the set was replaced
		l.invalidate()
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isStale {
		return
	}
	if n := len(l.pending); n == 0 || l.pending[n-1].deleted != e.Deleted {
		l.pending = append(l.pending, elementChange{deleted: e.Deleted})
	}
	last := &l.pending[len(l.pending)-1]
	for _, a := range e.Elements {
		last.elems = append(last.elems, parseElement(a))
	}
}

// invalidate makes the next update compare all elements.
func (l *list) invalidate() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isStale, l.pending, l.err = true, nil, nil
}

// failure returns the error of the last update.
func (l *list) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// update gives the set the elements of its source, and reports whether it has changed since the last call. It may take
// seconds.
func (l *list) update(editor *nft.Editor) (changed bool, err error) {
	l.updating.Lock()
	defer l.updating.Unlock()
	const retryShare = 10
	if err := l.failure(); err != nil && !l.lastRead.hasRested(retryShare) {
		return false, err
	}
	l.mu.Lock()
	pending, isStale := l.pending, l.isStale || l.err != nil
	l.pending, l.isStale = nil, false
	l.mu.Unlock()

	if !isStale {
		changed, err = l.follow(editor, pending)
	}
	// A change can fail if it is older than the last comparison, or if rules of the gate have filled the set.
	if isStale || err != nil && !errors.Is(err, fs.ErrNotExist) {
		changed, err = l.compareAll(editor)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
	if errors.Is(err, fs.ErrNotExist) { // the rules have changed, too
		l.err, l.isStale = nil, true
	}
	return l.takeExpiries() || changed, err
}

// follow applies the source's events, and polls it if that is due.
func (l *list) follow(editor *nft.Editor, pending []elementChange) (changed bool, err error) {
	var deleted []element
	for _, c := range pending {
		slices.SortFunc(c.elems, compareElements)
		elems := l.flags.joinIntervals(c.elems)
		l.forgetPolled(elems)
		if c.deleted {
			deleted = elems
			continue
		}
		// A program may have replaced elements in one transaction.
		if err := l.write(editor, deleted, elems); err != nil {
			return true, err
		}
		deleted = nil
	}
	err = l.write(editor, deleted, nil)
	if err == nil && l.source.isPolled() && l.source.needsPoll(editor.Namespace(), l.lastRead) {
		changed, err = l.poll(editor)
	}
	return changed || len(pending) > 0, err
}

// forgetPolled makes the next poll write some elements again, if the source has them.
func (l *list) forgetPolled(sorted []element) {
	l.polled = slices.DeleteFunc(l.polled, func(e element) bool {
		_, found := slices.BinarySearchFunc(sorted, e, compareElements)
		return found
	})
}

// poll applies the source's changes since the last poll. So elements that the gate's own rules have added stay.
func (l *list) poll(editor *nft.Editor) (changed bool, err error) {
	want, err := l.readSource(editor.Namespace())
	if err != nil {
		return false, err
	}
	deleted, added := diffElements(l.polled, want)
	l.polled = want
	if !l.flags.isTree() {
		deleted = append(deleted, added...) // one of those rules may have added it with a timeout
	}
	return len(deleted)+len(added) > 0, l.write(editor, deleted, added)
}

func (l *list) compareAll(editor *nft.Editor) (changed bool, err error) {
	want, err := l.readSource(editor.Namespace())
	if err != nil {
		return false, err
	}
	have, err := nftSource{id: l.id, flags: l.flags}.read(editor.Namespace())
	if err != nil {
		return false, err
	}
	if l.source.isPolled() {
		l.polled = want
	}
	l.noteExpiries(have)
	deleted, added := diffElements(have, want)
	return len(deleted)+len(added) > 0, l.write(editor, deleted, added)
}

func (l *list) readSource(ns *netns.Handle) ([]element, error) {
	began := time.Now()
	defer func() { l.lastRead = reading{began, time.Since(began)} }()
	return l.source.read(ns)
}

// write deletes and then adds elements.
func (l *list) write(editor *nft.Editor, deleted, added []element) error {
	l.noteExpiries(added)
	encode := func(elems []element) (batches [][][]byte) {
		const elementsPerBatch = 100 // the halves of an interval must stay in one transaction
		for batch := range slices.Chunk(elems, elementsPerBatch) {
			batches = append(batches, l.flags.encode(batch))
		}
		return batches
	}
	return editor.ChangeElements(l.id.table, l.id.name, encode(deleted), encode(added))
}

// noteExpiries records when the kernel will remove elements, because that causes no event.
func (l *list) noteExpiries(elems []element) {
	now := time.Now()
	for _, e := range elems {
		second := now.Add(e.left).Unix() + 2 // it is rounded down, and the element is not written yet
		if i, found := slices.BinarySearch(l.expiries, second); e.left > 0 && !found {
			l.expiries = slices.Insert(l.expiries, i, second)
		}
	}
}

// takeExpiries reports whether an element has expired since the last call.
func (l *list) takeExpiries() bool {
	passed, _ := slices.BinarySearch(l.expiries, time.Now().Unix()+1)
	l.expiries = l.expiries[passed:]
	return passed > 0
}
