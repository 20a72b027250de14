package tasklog

import (
	"encoding/json"
	"os"
	"path/filepath"
	"sync"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// file is the stored form of a Record.
type file struct {
	Record
	Service model.ServiceID
}

// files stores records in the background, because a slow disk must not delay the reports of tasks.
type files struct {
	cfg     Config
	writing sync.Mutex // orders the calls of flush

	mu      sync.Mutex
	pending map[model.TaskID]*Record // a nil record is to be removed
}

// read returns the stored records, and deletes damaged ones.
func (s *files) read() []Record {
	plain := func(text []byte) ([]byte, error) { return text, nil }
	return append(readDir(s.cfg.Dir, s.cfg.Key.Open), readDir(s.cfg.OldDir, plain)...)
}

func readDir(dir string, decrypt func([]byte) ([]byte, error)) (records []Record) {
	entries, _ := os.ReadDir(dir) // it is missing until a task starts
	for _, e := range entries {
		var f file
		text, _ := os.ReadFile(filepath.Join(dir, e.Name()))
		text, err := decrypt(text)
		if err != nil || json.Unmarshal(text, &f) != nil || string(f.ID) != e.Name() {
			_ = os.Remove(filepath.Join(dir, e.Name()))
			continue
		}
		f.ServiceID = f.Service
		records = append(records, f.Record)
	}
	return records
}

func (s *files) save(r Record)          { s.change(r.ID, &r) }
func (s *files) remove(id model.TaskID) { s.change(id, nil) }

func (s *files) change(id model.TaskID, r *Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending == nil {
		s.pending = map[model.TaskID]*Record{}
		go s.flush()
	}
	s.pending[id] = r
}

func (s *files) flush() {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.mu.Lock()
	pending := s.pending
	s.pending = nil
	s.mu.Unlock()
	for id, r := range pending {
		if r == nil {
			_ = os.Remove(filepath.Join(s.cfg.Dir, string(id))) // the next daemon would forget it again
			_ = os.Remove(filepath.Join(s.cfg.OldDir, string(id)))
		} else if err := s.write(*r); err != nil {
			s.cfg.Logger.Warn("cannot store the record of a task", "task", model.ShortID(id), "err", err)
		}
	}
}

func (s *files) write(r Record) error {
	text, err := json.Marshal(file{r, r.ServiceID})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.cfg.Dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(s.cfg.Dir, string(r.ID)), s.cfg.Key.Seal(nil, text), 0o600, atomicfile.NoSync)
}
