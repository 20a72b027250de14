package compose_test

import "testing"

func TestEmptyVariablesDoNotWidenMounts(t *testing.T) { runScript(t, "testdata/emptypath.txt") }
