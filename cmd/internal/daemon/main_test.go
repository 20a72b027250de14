package daemon

import (
	"os"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/panictest"
)

func TestMain(m *testing.M) { os.Exit(panictest.Main(m)) }
