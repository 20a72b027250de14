package findings

import (
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/doctor"
)

func TestOldBackupIsOnlyANote(t *testing.T) {
	for age, want := range map[time.Duration]doctor.Finding{
		25*time.Hour + time.Minute: {Verdict: doctor.OK, Found: "the last backup is 25 h 1 min old; " +
			"it holds the cluster's state, but no volumes or images"},
		73 * time.Hour: {Verdict: doctor.Note, Found: "the last backup is 3 days old"},
	} {
		if got := backupFinding(Object{}, age); got.Verdict != want.Verdict || got.Found != want.Found {
			t.Errorf("%s: %+v, want %+v", age, got, want)
		}
	}
}
