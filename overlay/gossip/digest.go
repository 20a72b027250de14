package gossip

import (
	"math/bits"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// buckets is the number of parts into which a digest divides the owners.
const buckets = 64

// Digest is a hash of the heads in a table. Two tables compare their digests to find differences without listing all
// heads. Each bucket is the XOR of its owners' hashes, so it can be updated in constant time. The hash is not
// cryptographic. A collision only costs one round of repair, and only members can send digests.
type Digest struct {
	Buckets [buckets]uint64
}

// Root returns the hash of all buckets. It is 0 only for an empty table.
func (d *Digest) Root() uint64 {
	var r uint64
	for i, b := range d.Buckets {
		if b != 0 {
			r ^= mix(b + uint64(i))
		}
	}
	return r
}

// differ returns a bit set of the buckets that differ.
func (d *Digest) differ(other []uint64) uint64 {
	var set uint64
	for i := range d.Buckets {
		if i < len(other) && d.Buckets[i] != other[i] {
			set |= 1 << i
		}
	}
	return set
}

func (d *Digest) replace(owner uint64, old, now Head) {
	d.Buckets[owner%buckets] ^= headHash(owner, old) ^ headHash(owner, now)
}

func hashID[ID ~string](id ID) uint64 {
	h := uint64(14695981039346656037) // FNV-1a
	for i := 0; i < len(id); i++ {
		h = (h ^ uint64(id[i])) * 1099511628211
	}
	return mix(h)
}

func headHash(owner uint64, h Head) uint64 {
	if h == (Head{}) {
		return 0
	}
	return mix(mix(mix(owner^h.Version.Epoch)^bits.RotateLeft64(h.Version.Start, 17)) ^ h.Seq)
}

// mix is the finaliser of splitmix64. Every bit of x affects every bit of the result.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// Digest returns the current digest of the table.
func (t *Table) Digest() Digest { return t.digest }

// Heads returns the heads of all owners in a bit set of buckets, ordered by owner.
func (t *Table) Heads(set uint64) []OwnerHead {
	var out []OwnerHead
	for id, c := range t.chains {
		if c.head != (Head{}) && set&(1<<(c.hash%buckets)) != 0 {
			out = append(out, OwnerHead{Owner: id, Head: c.head})
		}
	}
	slices.SortFunc(out, func(a, b OwnerHead) int { return compareID(a.Owner, b.Owner) })
	return out
}

func compareID(a, b model.NodeID) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}
