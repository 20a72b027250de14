package gossip

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Reasons to refuse a batch. The sender need not retry, because repair sends missing batches.
var (
	ErrUnknownOwner = errors.New("the owner is no member that the managers named")
	ErrSignature    = errors.New("the signature is not the owner's")
	ErrQuota        = errors.New("the owner has more rows than it may")
)

// Quota limits the data that other nodes store for one owner.
type Quota struct {
	Rows  int // rows of a whole state
	Bytes int // encoded size of all stored batches of an owner
}

// DefaultQuota allows 16,384 rows for each owner.
var DefaultQuota = Quota{Rows: 16384, Bytes: 16 << 20}

// Options are the options of a table.
type Options struct {
	Cluster model.ClusterID
	Self    model.NodeID
	Sign    Signer
	Verify  Verifier // nil: VerifyEd25519; simulations use one with a cache
	Quota   Quota    // zero: DefaultQuota
}

// Table has, for each owner, the signed batches that make up its state without a gap. It does no I/O, has no clock,
// and is not safe for concurrent use.
type Table struct {
	opt      Options
	keys     map[model.NodeID]ed25519.PublicKey // keys of the owners that are members
	managers map[model.NodeID]bool
	chains   map[model.NodeID]*chain
	digest   Digest
	local    localRows
	followed followed
	alarms   map[Way]int
	floating FloatingRows

	complaints map[model.NodeID][]byte
	sightings  map[Sighting]netip.AddrPort
}

// chain is the state of one owner: a whole state and the changes after it.
type chain struct {
	head     Head
	owner    model.NodeID
	hash     uint64
	batches  []*Signed
	changes  int
	bytes    int
	announce uint8         // the ticks at which the Speaker will send the head; see headTicks
	networks networkFilter // has the networks of all changes in batches
}

func newChain(owner model.NodeID) *chain { return &chain{owner: owner, hash: hashID(owner)} }

// NewTable returns an empty table without other owners.
func NewTable(opt Options) *Table {
	if opt.Quota == (Quota{}) {
		opt.Quota = DefaultQuota
	}
	if opt.Verify == nil {
		opt.Verify = VerifyEd25519
	}
	return &Table{
		opt:      opt,
		keys:     map[model.NodeID]ed25519.PublicKey{},
		chains:   map[model.NodeID]*chain{},
		alarms:   map[Way]int{},
		local:    localRows{rows: map[RowKey][]byte{}},
		followed: followed{rows: View{Endpoints: map[model.EndpointID]EndpointRow{}}},
	}
}

// SetOwners sets the accepted owners and their public keys. Batches of other owners, and of owners with a changed
// key, are dropped. The map must not be modified afterwards.
func (t *Table) SetOwners(keys map[model.NodeID]ed25519.PublicKey) {
	for id, c := range t.chains {
		key, ok := keys[id]
		if id == t.opt.Self || ok && bytes.Equal(key, t.keys[id]) {
			continue
		}
		t.showBatch(c, &Batch{}) // a whole state without rows
		t.digest.replace(c.hash, c.head, Head{})
		delete(t.chains, id)
	}
	t.keys = keys
}

// Head returns the head of an owner's stored state, or the zero Head if there is none.
func (t *Table) Head(owner model.NodeID) Head {
	if c := t.chains[owner]; c != nil {
		return c.head
	}
	return Head{}
}

// Knows reports whether rows of the owner are accepted.
func (t *Table) Knows(owner model.NodeID) bool {
	_, ok := t.keys[owner]
	return ok || owner == t.opt.Self
}

// Since returns the batches that lead from the head have of an owner to the state stored here. It returns none if
// have is not older. If have cannot be continued, it returns the whole state.
func (t *Table) Since(owner model.NodeID, have Head) []*Signed {
	c := t.chains[owner]
	if c == nil || c.head.Compare(have) <= 0 {
		return nil
	}
	if have.Version == c.head.Version {
		byFrom := func(s *Signed, seq uint64) int { return cmp.Compare(s.Batch.From, seq) }
		if i, found := slices.BinarySearchFunc(c.batches, have.Seq, byFrom); found {
			return c.batches[i:]
		}
	}
	return c.batches
}

// Result is the result of receiving a batch.
type Result uint8

const (
	Stale   Result = iota // the state is known already
	Applied               // the owner has a new head
	Gap                   // earlier batches are missing and must be pulled
	Own                   // the batch is from an earlier start of this node; Flush returns a new one
)

func (r Result) String() string {
	return [...]string{"stale", "applied", "gap", "own"}[r]
}

// Receive adds a batch if it is newer than the stored state and signed by its owner.
func (t *Table) Receive(s *Signed) (Result, error) {
	b := &s.Batch
	c, have := t.chains[b.Owner], Head{}
	if b.Owner == t.opt.Self {
		have = Head{Version: t.local.version, Seq: t.local.seq}
	} else if c != nil {
		have = c.head
	}
	if b.head().Compare(have) <= 0 {
		return Stale, nil
	}
	key, ok := t.keys[b.Owner]
	if !ok {
		return Stale, fmt.Errorf("gossip batch of %s: %w", b.Owner, ErrUnknownOwner)
	}
	if !t.opt.Verify(key, signedMessage(t.opt.Cluster, s.Payload), s.Signature) {
		return Stale, fmt.Errorf("gossip batch of %s: %w", b.Owner, ErrSignature)
	}
	switch {
	case b.Owner == t.opt.Self:
		t.local.restartAbove(b.Version)
		return Own, nil
	case b.From > 0 && (b.Version != have.Version || b.From != have.Seq):
		return Gap, nil
	}
	if c == nil {
		c = newChain(b.Owner)
	}
	if err := c.admit(s, t.quotaOf(b.Owner)); err != nil {
		return Stale, fmt.Errorf("gossip batch of %s: %w", b.Owner, err)
	}
	t.extend(c, s)
	return Applied, nil
}

// admit returns an error if the chain would exceed the quota. A chain may have more changes than an owner may have
// rows. The owner's next whole state replaces them, and a correct owner sends it long before.
func (c *chain) admit(s *Signed, q Quota) error {
	changes, size := len(s.Batch.Changes), len(s.Payload)
	if s.Batch.From > 0 {
		changes, size = changes+c.changes, size+c.bytes
		q.Rows *= 4
	}
	if changes > q.Rows || size > q.Bytes {
		return fmt.Errorf("%w: %d changes of %d bytes", ErrQuota, changes, size)
	}
	return nil
}

func (t *Table) extend(c *chain, s *Signed) {
	t.showBatch(c, &s.Batch)
	if s.Batch.From == 0 {
		c.batches, c.changes, c.bytes = nil, 0, 0
		c.networks = networkFilter{}
		t.chains[c.owner] = c
	}
	for i := range s.Batch.Changes {
		c.networks.add(s.Batch.Changes[i].Key.Network)
	}
	// Slices that Since has returned stay valid, because append only writes behind their end.
	c.batches = append(c.batches, s)
	c.changes += len(s.Batch.Changes)
	c.bytes += len(s.Payload)
	t.digest.replace(c.hash, c.head, s.Batch.head())
	c.head = s.Batch.head()
}
