package cli

import (
	"strings"
	"testing"
	"time"
)

func TestWithAsOf(t *testing.T) {
	for _, c := range []struct {
		in   any
		want string
	}{
		{struct{ Name string }{"web"}, `{"Name":"web","AsOf":"2030-01-02T12:00:00Z"}`},
		{struct{}{}, `{"AsOf":"2030-01-02T12:00:00Z"}`},
		{"text", `"text"`},
	} {
		if got, err := withAsOf(c.in, noon); err != nil || string(got) != c.want {
			t.Errorf("%v: %s %v, want %s", c.in, got, err, c.want)
		}
	}
}

// The oldest of several answers counts, and it is told once: by the output itself, or by a warning.
func TestOldAnswersAreToldOnce(t *testing.T) {
	for _, shown := range []bool{false, true} {
		o := oldAnswers{asOf: noon.Add(-3 * time.Minute)}
		if shown {
			if at, old := o.since(); !old || !at.Equal(noon.Add(-3*time.Minute)) {
				t.Errorf("since: %v %v", at, old)
			}
		}
		var b strings.Builder
		o.warn(&b, noon)
		if warned := strings.Contains(b.String(), "knew 3 minutes ago"); warned == shown {
			t.Errorf("shown %v: %q", shown, b.String())
		}
	}
}
