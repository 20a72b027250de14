package model

import (
	"crypto/rand"
	"crypto/sha256"
	"math/big"
	"strings"
	"time"
)

// These are the identifiers of the objects. Each has 25 lower-case base-36 characters, from 128 bits.
type (
	ClusterID  string
	NodeID     string
	NetworkID  string
	EndpointID string
	ServiceID  string
	TaskID     string
)

const (
	idLength      = 25
	shortIDLength = 12
)

// NewID returns a new random identifier.
func NewID() string {
	var b [16]byte
	rand.Read(b[:]) // never fails: crypto/rand ends the process instead
	return encodeID(b[:])
}

// DeriveID returns an identifier that depends only on the given parts. Planners use it for new objects, because they
// must return the same commands for the same input.
func DeriveID(parts ...string) string {
	h := sha256.New()
	for _, p := range parts {
		h.Write([]byte(p))
		h.Write([]byte{0})
	}
	return encodeID(h.Sum(nil)[:16])
}

func encodeID(b []byte) string {
	s := new(big.Int).SetBytes(b).Text(36)
	return strings.Repeat("0", idLength-len(s)) + s
}

// ShortID returns the first 12 characters of an identifier, for tables.
func ShortID[T ~string](id T) string {
	if len(id) > shortIDLength {
		return string(id[:shortIDLength])
	}
	return string(id)
}

// ValidID reports whether s has the syntax of an identifier.
func ValidID[T ~string](s T) bool {
	if len(s) != idLength {
		return false
	}
	for i := 0; i < len(s); i++ {
		if c := s[i]; (c < 'a' || c > 'z') && (c < '0' || c > '9') {
			return false
		}
	}
	return true
}

// Meta has the common fields of all replicated objects.
type Meta struct {
	// Created and Updated are the cluster revisions in which the object was created and last changed.
	Created, Updated     uint64
	CreatedAt, UpdatedAt time.Time
}
