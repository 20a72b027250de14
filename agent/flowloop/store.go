package flowloop

import (
	"bytes"
	"encoding/gob"
	"errors"
	"io/fs"
	"os"

	"github.com/swarmnet/swarmnet/doctor/flows"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
)

// stored is the content of Config.File. The history has the counters' last values, so a daemon that starts from an
// older file counts nothing twice.
type stored struct {
	Names   *flows.Names
	History *flows.History
}

func (l *Loop) load() {
	l.names, l.history = flows.NewNames(), flows.NewHistory()
	if !l.Counts() {
		_ = os.Remove(l.cfg.File) // usually there is none
		return
	}
	s := stored{flows.NewNames(), flows.NewHistory()}
	data, err := os.ReadFile(l.cfg.File)
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(data)).Decode(&s)
	}
	if err == nil {
		l.names, l.history = s.Names, s.History
	} else if !errors.Is(err, fs.ErrNotExist) {
		l.cfg.Logger.Warn("the flows of the last daemon cannot be read", "err", err)
	}
}

func (l *Loop) save() {
	var data bytes.Buffer
	l.mu.Lock()
	err := gob.NewEncoder(&data).Encode(stored{l.names, l.history})
	l.unsaved = false
	l.mu.Unlock()
	if err == nil {
		err = atomicfile.Write(l.cfg.File, data.Bytes(), 0o600, atomicfile.NoSync)
	}
	if err != nil {
		l.cfg.Logger.Warn("the flows cannot be saved for the next daemon", "err", err)
	}
}
