package nl

import "testing"

func TestReadsFitLargePages(t *testing.T) {
	for page, want := range map[int]int{4 << 10: 4 << 10, 16 << 10: 8 << 10, 64 << 10: 8 << 10} {
		if got := leastRead(page); got != want {
			t.Errorf("with pages of %d octets, a read has %d, want %d", page, got, want)
		}
	}
}
