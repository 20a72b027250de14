package process

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/storage/diskspace"
	"github.com/swarmnet/swarmnet/model"
)

func TestTrimTakesFromTheLargestService(t *testing.T) {
	const budget = 4 << 20
	for name, c := range map[string]struct {
		disk        diskspace.Usage
		least, most int64
	}{
		"budget":     {diskspace.Usage{}, budget * 3 / 4, budget},
		"few bytes":  {diskspace.Usage{Size: 100 << 30, Free: 1 << 30}, budget / 8, budget / 2},
		"large disk": {diskspace.Usage{Size: 500 << 30, Free: 20 << 30}, budget * 3 / 4, budget},
		"few inodes": {diskspace.Usage{Inodes: 100, FreeInodes: 4}, budget / 8, budget / 2},
	} {
		s := LogStore{Dir: t.TempDir(), Budget: budget}
		wrote := map[model.TaskID]int{}
		write := func(id model.TaskID, service model.ServiceID, lines int) {
			w := openWriter(t, "", logSpec{
				Dir: s.dirOf(id), Source: executor.Source{ServiceID: service},
				Limits: model.LogLimits{MaxSizeBytes: 100_000, MaxFiles: 100},
			})
			for n := range lines {
				w.write("stdout", numberedLine(n))
			}
			w.close()
			wrote[id] = lines
		}
		write("quiet", "a", 150)
		for i := range 80 {
			write(model.TaskID(fmt.Sprintf("loop%02d", i)), "b", 100)
		}
		write("chatty", "c", 5000)
		running := func(id model.TaskID) bool { return id == "chatty" }
		if err := s.trim(c.disk, running); err != nil {
			t.Fatal(err)
		}
		if _, total := s.groups(running); total < c.least || total > c.most {
			t.Errorf("%s: %d bytes are left", name, total)
		}
		for id, least := range map[model.TaskID]int{"quiet": 150, "loop00": 30, "loop79": 30, "chatty": 200} {
			got := readAll(t, logPath(s.dirOf(id)), 0)
			if len(got) < least || got[0] != string(numberedLine(wrote[id]-len(got))) {
				t.Errorf("%s: %s has %d lines, and should have its last %d", name, id, len(got), least)
			}
		}
	}
}
