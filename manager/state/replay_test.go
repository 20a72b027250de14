package state

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"testing"
)

// releasedLevel is the feature level of the latest release.
const releasedLevel = 11

// recordedEntry is a log entry, with the ComparedHash that a released version had after it.
type recordedEntry struct {
	batch Batch
	hash  uint64
}

// TestOldLogsGiveTheSameState guards the rules that Apply has for earlier feature levels. If it fails, the change of
// Apply is wrong: managers that replay such a log would differ from their peers. The files never change.
func TestOldLogsGiveTheSameState(t *testing.T) {
	for level := uint32(1); level <= releasedLevel; level++ {
		t.Run(fmt.Sprint("level", level), func(t *testing.T) {
			s, err := replay(readLog(t, fmt.Sprintf("testdata/level%d.log.gz", level)))
			if err != nil {
				t.Fatal(err)
			}
			if s.Level() != level {
				t.Errorf("the log ends at level %d", s.Level())
			}
		})
	}
}

// replay applies a log to an empty state, and stops at the first entry that gives another hash.
func replay(log []recordedEntry) (*State, error) {
	s := New()
	for i, e := range log {
		var id [16]byte
		binary.BigEndian.PutUint64(id[:], uint64(i+1))
		next, results, _, err := ApplyBatch(s, e.batch, id)
		if err != nil {
			return nil, err
		}
		if next.ComparedHash() != e.hash {
			return nil, fmt.Errorf("entry %d gives another state at level %d:\n%s", i+1, s.Level(), outcomes(e.batch, results))
		}
		s = next
	}
	return s, nil
}

func outcomes(b Batch, results []Result) (lines string) {
	for i, c := range b.Commands {
		lines += fmt.Sprintf("%T: changed %t, refusal %v\n", c, results[i].Changed, results[i].Error())
	}
	return lines
}

// readLog reads a compressed series of records: the size of an entry as a varint, the entry, and eight bytes of hash.
func readLog(t *testing.T, path string) (log []recordedEntry) {
	t.Helper()
	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	z, err := gzip.NewReader(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	for records := bytes.NewBuffer(data); records.Len() > 0; {
		size, err := binary.ReadUvarint(records)
		if err != nil {
			t.Fatal(err)
		}
		batch, err := DecodeBatch(records.Next(int(size)))
		if err != nil {
			t.Fatalf("entry %d: %v", len(log)+1, err)
		}
		log = append(log, recordedEntry{batch, binary.BigEndian.Uint64(records.Next(8))})
	}
	return log
}
