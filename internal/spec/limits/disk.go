package limits

import (
	"slices"
	"strings"
)

// A file system is short below both a share and an amount, because a tenth of a large disk is plenty.
const (
	spaceDivisor, plentyOfSpace  = 10, 2 << 30
	inodeDivisor, plentyOfInodes = 20, 20_000
)

// LeastFreeBytes returns the free space below which a file system of a size is short.
func LeastFreeBytes(size uint64) uint64 { return min(size/spaceDivisor, plentyOfSpace) }

// LeastFreeInodes returns the same for its inodes.
func LeastFreeInodes(inodes uint64) uint64 { return min(inodes/inodeDivisor, plentyOfInodes) }

// A short file system is full below these limits. A container may still start then, but fails at its first write.
const (
	fullDivisor           = 50
	fullBytes, fullInodes = 128 << 20, 1000
)

// DiskIsFull reports whether a file system with so many bytes and inodes is full.
func DiskIsFull(size, free, inodes, freeInodes uint64) bool {
	return free < min(size/fullDivisor, fullBytes) || freeInodes < min(inodes/fullDivisor, fullInodes)
}

// FullDisk is a part of the reason for the condition disk if a file system is full. Managers read it, so it must not
// be reworded.
const FullDisk = ", which is full"

// DiskReason is the reason for the condition disk. It lists a shortage for each directory.
type DiskReason string

const betweenShortages, beforeDirectory = "; ", " in "

// With adds the shortage of a directory.
func (r DiskReason) With(shortage, dir string, full bool) DiskReason {
	if r != "" {
		r += betweenShortages
	}
	r += DiskReason(shortage + beforeDirectory + dir)
	if full {
		r += FullDisk
	}
	return r
}

// Without removes the shortage of a directory.
func (r DiskReason) Without(dir string) DiskReason {
	others := slices.DeleteFunc(strings.Split(string(r), betweenShortages), func(shortage string) bool {
		return strings.HasSuffix(strings.TrimSuffix(shortage, FullDisk), beforeDirectory+dir)
	})
	return DiskReason(strings.Join(others, betweenShortages))
}
