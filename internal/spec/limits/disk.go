package limits

// A file system is short below both a share and an amount, because a tenth of a large disk is plenty.
const (
	spaceDivisor, plentyOfSpace  = 10, 2 << 30
	inodeDivisor, plentyOfInodes = 20, 20_000
)

// LeastFreeBytes returns the free space below which a file system of a size is short.
func LeastFreeBytes(size uint64) uint64 { return min(size/spaceDivisor, plentyOfSpace) }

// LeastFreeInodes returns the same for its inodes.
func LeastFreeInodes(inodes uint64) uint64 { return min(inodes/inodeDivisor, plentyOfInodes) }
