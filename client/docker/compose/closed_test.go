package compose_test

import "testing"

func TestKeysThatCloseSomethingAreObeyedOrRefused(t *testing.T) { runScript(t, "testdata/closed.txt") }
