package procstate

import (
	"os"
	"testing"
)

func FuzzNameDoesNotShiftTheFields(f *testing.F) {
	f.Add("sh")
	f.Add(") Z 1 (\nShdPnd:")
	f.Fuzz(func(t *testing.T, name string) {
		parseStat(name)
		hasKillPending(name)
		got := parseStat("7 (" + name + ") D 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21\n")
		if want := (stat{state: "D", flags: 9, faults: 12, cpu: 29}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestThisProcessWorksAndIsNotDying(t *testing.T) {
	if Dying(os.Getpid()) {
		t.Error("it is dying")
	}
	if !WatchWork(os.Getpid())() {
		t.Error("it does not work")
	}
}
