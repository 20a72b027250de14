// Package affinity has the hashes that lead a client to a task. The kernel hashes the client's address to one of
// Buckets. Each bucket belongs to the task with the highest Score for it (rendezvous hashing).
//
// Nodes of different versions must come to the same task, so no result of this package may ever change.
package affinity

import (
	"encoding/binary"
	"hash/fnv"
	"math/bits"
	"net/netip"
)

const (
	// Buckets is the number of groups of clients. The share of one of n tasks varies by the root of n/Buckets.
	Buckets = 4096
	// HashSeed is the seed of the kernel's hash. Without one, each rule would get a random seed.
	HashSeed = 0x53776d00
)

// Bucket returns the result of nftables' `jhash ip saddr mod Buckets seed HashSeed` for a client. The hash is Bob
// Jenkins' lookup3. The kernel reads the first three words of an IPv6 address in its own byte order.
func Bucket(client netip.Addr) int {
	key := client.As16()
	start := 0xdeadbeef + uint32(client.BitLen()/8) + HashSeed
	s := [3]uint32{start, start, start}
	if client.Is6() {
		for i := range s {
			s[i] += binary.NativeEndian.Uint32(key[4*i:])
		}
		for i, turn := range [...]int{4, 6, 8, 16, 19, 4} {
			x, y, z := &s[i%3], &s[(i+1)%3], &s[(i+2)%3]
			*x = (*x - *z) ^ bits.RotateLeft32(*z, turn)
			*z += *y
		}
	}
	s[0] += binary.LittleEndian.Uint32(key[12:])
	for i, turn := range [...]int{14, 11, 25, 16, 4, 14, 24} {
		x, y := &s[(i+2)%3], s[(i+1)%3]
		*x = (*x ^ y) - bits.RotateLeft32(y, turn)
	}
	return int(uint64(s[2]) * Buckets >> 32)
}

// Seed returns the seed of the scores of a task with a name.
func Seed(name string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(name))
	return scramble(h.Sum64())
}

// Score returns a task's score for a bucket. Different seeds never have the same score.
func Score(seed uint64, bucket int) uint64 { return scramble(seed + uint64(bucket)*0x9e3779b97f4a7c15) }

// scramble is the last step of SplitMix64, a bijection.
func scramble(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
