package procfs

import (
	"os"
	"testing"
)

func TestThisProcessWorksAndIsNotDying(t *testing.T) {
	if Dying(os.Getpid()) {
		t.Error("it is dying")
	}
	if !WatchWork(os.Getpid())() {
		t.Error("it does not work")
	}
}
