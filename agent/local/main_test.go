package local

import (
	"os"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

func TestMain(m *testing.M) { testenv.DefaultSequences(5000); os.Exit(m.Run()) }
