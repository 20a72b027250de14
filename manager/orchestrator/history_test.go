package orchestrator

import (
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// A letter is a task that has failed, was rejected, was stopped or is complete. A capital one has lived for an hour.
func TestHistoryKeepsTheFirstFailureOfASeries(t *testing.T) {
	states := map[rune]model.TaskState{
		'f': model.TaskFailed, 'F': model.TaskFailed, 'r': model.TaskRejected,
		's': model.TaskShutdown, 'S': model.TaskShutdown, 'c': model.TaskComplete,
	}
	for _, c := range []struct {
		ends  string
		limit int
		want  string
	}{
		{"SFfrfff", 3, ".F...ff"},
		{"ffsffff", 3, "f....ff"},
		{"fffFfff", 3, "...F.ff"},
		{"ffcffff", 3, "...f.ff"},
		{"FFFFFFF", 3, "....FFF"},
		{"fffffSS", 3, "f....SS"},
		{"ffffsss", 3, "....sss"},
		{"ffff", 2, "f..f"},
		{"ffff", 1, "...f"},
		{"ffff", 0, "...."},
	} {
		var kept []*model.Task
		for i, letter := range c.ends {
			task := &model.Task{Meta: model.Meta{Created: uint64(i)}}
			task.Status.State = states[letter]
			if letter < 'a' {
				task.Meta.UpdatedAt = task.Meta.CreatedAt.Add(time.Hour)
			}
			kept = append(kept, task)
			first, from := keptHistory(kept, c.limit)
			kept = kept[max(from, 0):]
			if first != nil {
				kept = slices.Insert(kept, 0, first)
			}
		}
		got := slices.Repeat([]byte("."), len(c.ends))
		for _, task := range kept {
			got[task.Meta.Created] = c.ends[task.Meta.Created]
		}
		if string(got) != c.want {
			t.Errorf("%d of %s: got %s, want %s", c.limit, c.ends, got, c.want)
		}
	}
}
