package store

import (
	"os"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/sequences"
)

func TestMain(m *testing.M) { sequences.Default(3000); os.Exit(m.Run()) }
