package state

import (
	"bytes"
	"cmp"
	"testing"
)

func TestOnlyTheCodeOfARefusalIsCompared(t *testing.T) {
	// after returns the restored snapshot of a state that has refused a command, and then applied more entries.
	after := func(r *Rejection, more int) *State {
		x := &tx{s: New().copy()}
		x.recordResults([16]byte{}, encodeResults(0, []Result{{Err: r}}))
		for i := range more {
			x.recordResults([16]byte{1, byte(i), byte(i >> 8)}, encodeResults(0, []Result{{}}))
		}
		var image bytes.Buffer
		_, writeErr := x.s.Snapshot().WriteTo(&image)
		restored, err := Restore(&image)
		if err = cmp.Or(writeErr, err); err != nil || restored.ComparedHash() != x.s.ComparedHash() {
			t.Fatalf("a snapshot changes the hash: %v", err)
		}
		return restored
	}
	for _, more := range []int{0, maxAppliedEntries} {
		if after(reject(NotFound, "old"), more).ComparedHash() != after(reject(NotFound, "new"), more).ComparedHash() {
			t.Errorf("%d entries later, the words make a difference", more)
		}
	}
	if after(reject(NotFound, "a"), 0).ComparedHash() == after(reject(AlreadyExists, "a"), 0).ComparedHash() {
		t.Error("the code makes no difference")
	}
}
