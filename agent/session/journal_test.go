package session

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/sealed"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// script is a fake stream. Each call of Recv returns the result of next.
type script struct {
	client
	next func() (*pb.ManagerMessage, error)
}

func (s script) Recv() (*pb.ManagerMessage, error) { return s.next() }

func journaled(t *testing.T) Config {
	dir := t.TempDir()
	return Config{
		Path: filepath.Join(dir, "assignments"), Journal: filepath.Join(dir, "journal"), Key: sealed.Key{1},
		Logger: slog.New(slog.DiscardHandler),
	}
}

// history returns the set of a revision. Tasks come and go, and a secret changes.
func history(revision uint64) model.AssignmentSet {
	a := set(revision)
	for i := range min(revision, 4) {
		id := model.TaskID(fmt.Sprint("t", revision-i))
		a.Tasks[id] = model.Task{ID: id}
	}
	name := fmt.Sprint("s", revision/3)
	a.Secrets["s"] = model.Secret{ID: "s", Name: name, Versions: []model.SecretVersion{{Data: []byte(name)}}}
	return a
}

// saveNow saves the session's set once.
func saveNow(s *Session) {
	due := make(chan struct{}, 1)
	wake.Up(due)
	close(due)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	s.fsync = func(string) error { return nil }
	s.saveSets(ctx, due)
}

// After each message, a daemon may be killed. Saves are rare, and some managers lag behind.
func TestNextDaemonStartsFromTheLastSet(t *testing.T) {
	for _, seed := range seeds.Take(t, 10) {
		r, cfg := rand.New(rand.NewPCG(seed, 0)), journaled(t)
		s := New(cfg)
		for range 8 {
			if r.IntN(2) == 0 {
				s = New(cfg)
			}
			at, first := max(s.Read().Set.Revision, 6)-r.Uint64N(5), true
			err := s.receiveAll(script{next: func() (*pb.ManagerMessage, error) {
				now := s.Read()
				if now.Live && r.IntN(6) == 0 {
					saveNow(s)
					if _, err := os.Stat(cfg.Journal); !errors.Is(err, os.ErrNotExist) {
						t.Fatalf("seed %d: the journal outlasts a save: %v", seed, err)
					}
				}
				next := New(cfg).Read()
				if is, want := outline(next), outline(now); is != want || next.Live {
					t.Fatalf("seed %d: the next daemon has %s (live: %v), want %s", seed, is, next.Live, want)
				}
				if next.Set.Secrets["s"].Versions != nil || now.Live && now.Set.Secrets["s"].Size() == 0 {
					t.Fatalf("seed %d: the content of a secret must be in memory, and only there", seed)
				}
				from := at
				at += 1 + r.Uint64N(2)
				switch {
				case first:
					first = false
					all := wire.AssignmentSetToProto(history(at))
					return &pb.ManagerMessage{Message: &pb.ManagerMessage_Complete{Complete: all}}, nil
				case r.IntN(6) == 0:
					return nil, io.EOF
				}
				return delta(from, at), nil
			}}, make(chan struct{}, 1), nil)
			if !errors.Is(err, io.EOF) {
				t.Fatal(err)
			}
		}
	}
}

func outline(r Reading) string {
	return fmt.Sprint(r.Have, r.Set.Revision, slices.Sorted(maps.Keys(r.Set.Tasks)), r.Set.Secrets["s"].Name)
}

func delta(from, to uint64) *pb.ManagerMessage {
	d, _ := wire.DeltaOf(history(from), history(to))
	return &pb.ManagerMessage{Message: &pb.ManagerMessage_Delta{Delta: wire.DeltaToProto(d)}}
}

func TestChangeDuringASaveStaysInTheJournal(t *testing.T) {
	j := journal{path: journaled(t).Journal}
	err := errors.Join(j.add(history(1), nil), j.add(history(2), delta(1, 2)))
	saved := j.added
	if err := errors.Join(err, j.add(history(3), delta(2, 3)), j.forget(saved)); err != nil {
		t.Fatal(err)
	}
	var f Fold
	f.Complete(history(2))
	if err := j.replay(&f); err != nil || f.set.Revision != 3 || len(j.records) != 1 {
		t.Errorf("revision %d from %d records, want 3 from one: %v", f.set.Revision, len(j.records), err)
	}
}

func TestCompleteSetReplacesManyDeltas(t *testing.T) {
	j := journal{path: journaled(t).Journal}
	err := j.add(history(1), nil)
	j.deltas = mostDeltas
	var f Fold
	err = errors.Join(err, j.add(history(2), delta(1, 2)), j.add(history(3), delta(2, 3)), j.replay(&f))
	if err != nil || f.set.Revision != 3 || len(j.records) != 1 {
		t.Errorf("revision %d from %d records, want 3 from one: %v", f.set.Revision, len(j.records), err)
	}
}

func TestUnreadableJournalIsAnError(t *testing.T) {
	if j := (journal{path: t.TempDir()}); j.replay(&Fold{}) == nil {
		t.Error("a directory passes for an empty journal")
	}
}

// FuzzJournalWithAnyEnd has a journal that a crash has cut short, with the input behind it.
func FuzzJournalWithAnyEnd(f *testing.F) {
	f.Add(uint8(0), []byte{255, 255, 255, 255})
	f.Add(uint8(1), []byte{})
	f.Add(uint8(200), []byte{0, 0, 0, 1, 7})
	f.Fuzz(func(t *testing.T, cut uint8, rest []byte) {
		cfg := journaled(t)
		j := journal{path: cfg.Journal, key: cfg.Key}
		if err := errors.Join(j.add(history(1), nil), j.add(history(2), delta(1, 2))); err != nil {
			t.Fatal(err)
		}
		last := j.records[1][:max(0, len(j.records[1])-int(cut))]
		end, want := slices.Concat(last, rest), uint64(1)
		if bytes.HasPrefix(end, j.records[1]) {
			want = 2
		}
		if err := os.WriteFile(cfg.Journal, slices.Concat(j.records[0], end), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := New(cfg).Read().Set.Revision; got != want {
			t.Errorf("revision %d, want %d", got, want)
		}
		cfg.Key[0]++
		if New(cfg).Read().Have {
			t.Error("a node with another key uses the journal")
		}
	})
}
