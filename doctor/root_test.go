package doctor

import (
	"testing"
	"time"
)

func TestRootExpiry(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2030, 1, n, 0, 0, 0, 0, time.UTC) }
	for days, want := range map[[2]int]Verdict{ // from, until
		{-900, 91}: OK, {-900, 89}: Note, {-900, -1}: Wrong, {-1, 29}: OK, {-25, 5}: Note,
	} {
		got := rootCertificate(Facts{Now: day(0), Cert: &Cert{RootNotBefore: day(days[0]), RootNotAfter: day(days[1])}})
		if len(got) != 1 || got[0].Verdict != want {
			t.Errorf("days %v: %+v, want %v", days, got, want)
		}
	}
}
